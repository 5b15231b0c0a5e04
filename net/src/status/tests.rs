use super::*;

fn relay(state: RelayState, error: Option<&str>) -> RelayStatus {
    RelayStatus {
        refused: false,
        unresponsive: false,
        address: "a".into(),
        state,
        error: error.map(Into::into),
        clock_ahead_ms: None,
        peer: None,
        services: None,
    }
}

#[test]
fn reports_the_best_path_and_does_not_flicker_between_retries() {
    use PeerPath::*;
    use RelayState::*;
    for (paths, relays, expected) in [
        (vec![], vec![], Network::Offline),
        (vec![], vec![relay(Connecting, None)], Network::Connecting),
        (vec![], vec![relay(Connecting, Some("refused"))], Network::Offline),
        (vec![], vec![relay(Waiting, Some("refused"))], Network::Offline),
        (
            vec![],
            vec![relay(Waiting, Some("refused")), relay(Connected, None)],
            Network::Relayed,
        ),
        (vec![Relayed], vec![relay(Waiting, Some("refused"))], Network::Relayed),
        (
            vec![Direct, Relayed],
            vec![relay(Waiting, Some("refused"))],
            Network::Direct,
        ),
        (vec![Relayed, Direct], vec![], Network::Direct),
    ] {
        assert_eq!(
            network(false, paths.iter().copied(), &relays, &[]),
            expected,
            "{paths:?} {relays:?}"
        );
        assert_eq!(network(true, paths.into_iter(), &relays, &[]), Network::Offline);
    }
}

#[test]
fn reports_a_mailbox_that_answers_while_no_socket_does() {
    let relays = [relay(RelayState::Waiting, Some("refused"))];
    let down = Reach::Unreachable {
        reason: "down".into(),
        status: None,
    };
    for (reach, expected) in [
        (Reach::Connecting, Network::Connecting),
        (Reach::Answering, Network::Mailbox),
        (Reach::Doubted, Network::Offline),
        (down, Network::Offline),
    ] {
        let mailbox = MailboxStatus {
            relay: "a".into(),
            state: MailboxState::Reading,
            missing_files: 0,
            has_stranded_writes: false,
            error: None,
            reach,
        };
        assert_eq!(network(false, [].into_iter(), &relays, &[mailbox]), expected);
    }
}

#[test]
fn serializes_with_the_names_of_the_typescript_api() {
    let text = |value: serde_json::Value| value.as_str().map(str::to_owned);
    assert_eq!(
        text(serde_json::to_value(Network::Relayed).unwrap()).as_deref(),
        Some("relayed")
    );
    let status = Status {
        partial: None,
        sync: SyncState::Saved,
        tab: TabRole::Leader,
        arrived: true,
        synced_at: Some(5),
        confirmation: None,
        outdated: false,
        near_limit: None,
        access: Access::Admin,
        invitation_refused: None,
        writes_rejected: false,
        network: Network::Direct,
        disconnected: false,
        peers: vec![PeerStatus {
            unresponsive: false,
            id: "p".into(),
            by: "m".into(),
            role: MemberRole::Reader,
            path: PeerPath::Direct,
            relayed_because: None,
            rtt_ms: None,
            in_sync: true,
            in_memory: false,
            is_copy: true,
            bytes_in: 1,
            bytes_out: 2,
        }],
        storage: StorageStatus {
            kind: StorageKind::Memory,
            persisted: false,
            used_bytes: 3,
            missing: 0,
            unsaved: 0,
            quota_bytes: None,
            problem: None,
            lost: None,
        },
        relays: vec![relay(RelayState::Waiting, Some("refused"))],
        mailboxes: Vec::new(),
        files: FilesStatus::default(),
        pending: 0,
        refused: Refusals {
            unauthenticated: 4,
            ..Refusals::default()
        },
    };
    assert_eq!(
        serde_json::to_value(&status).unwrap(),
        serde_json::json!({
            "sync": "saved",
            "tab": "leader", "arrived": true, "syncedAt": 5, "outdated": false, "access": "admin",
            "network": "direct",
            "peers": [{ "id": "p", "by": "m", "role": "reader", "path": "direct", "relayedBecause": null, "rttMs": null, "inSync": true, "bytesIn": 1, "bytesOut": 2 }],
            "storage": { "kind": "memory", "persisted": false, "usedBytes": 3, "problem": null, "quotaBytes": null },
            "relays": [{ "address": "a", "state": "waiting", "error": "refused", "clockAheadMs": null }],
            "mailboxes": [],
            "files": { "bytes": 0, "pending": 0, "pendingBytes": 0, "checking": false, "problem": null },
            "pending": 0,
            "refused": {
                "connections": 0, "unauthenticated": 4, "streams": 0, "frames": 0,
                "throttled": 0, "messages": 0, "rateLimited": 0, "presences": 0, "transactions": 0, "members": 0,
            },
        })
    );
}
