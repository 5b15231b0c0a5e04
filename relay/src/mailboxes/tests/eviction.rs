//! Without a deadline, an old mailbox goes only when room is needed.

use std::time::Duration;

use futures::FutureExt as _;

use super::{DAY, Fixture, IDS, TODAY, name, start_with};
use crate::{
    MailboxOptions,
    mailboxes::{Payer, Refusal, mailbox::Mailbox, quota::Growth, simulated::complete},
    source::Source,
    storage::Room,
};

/// The room of a mailbox with one short file.
const MAILBOX_BYTES: u64 = 8 * 1024;

/// Returns a full relay. Its mailboxes 1 to 4 were last visited 400, 300, 200 and 80 days ago.
fn full_relay(deadline: Option<Duration>) -> Fixture {
    let mut fixture = Fixture::new();
    let options = MailboxOptions {
        total_bytes: 4 * MAILBOX_BYTES,
        deadline,
        ..MailboxOptions::new(fixture.data.path().into())
    };
    fixture.mailboxes.storage.close();
    fixture.mailboxes = start_with(options, &fixture.data, TODAY);
    for (access, days) in [(1, 100), (2, 100), (3, 120), (4, 80)] {
        fixture.name = name(access);
        fixture.write(IDS[0], 0, b"x").unwrap();
        fixture.run_days(days);
    }
    fixture
}

impl Fixture {
    /// Lets a request lack so many bytes. `meanwhile` runs after the search. Returns the mailboxes
    /// that are left.
    fn lack(&mut self, bytes: u64, meanwhile: impl FnOnce(&mut Self)) -> Vec<u8> {
        let (mailboxes, now) = (self.mailboxes.clone(), self.mailboxes.clock.at(self.now));
        let payer = Payer {
            source: Source::subject("ann"),
            account: None,
            is_guest: false,
        };
        let refusal = mailboxes.quota.check(Growth::of(bytes), &payer);
        assert!(matches!(refusal, Err(Refusal::RelayFull)));
        let needed = mailboxes.quota.shortage().now_or_never().unwrap();
        let mut idle = complete(mailboxes.find_idle(now)).unwrap();
        meanwhile(self);
        complete(mailboxes.evict(&mut idle, needed, now)).unwrap();
        let exists = |access: &u8| {
            self.name = name(*access);
            self.open().size() > 0
        };
        (1..=4).filter(exists).collect()
    }
}

#[test]
fn age_alone_deletes_nothing_and_the_oldest_make_just_enough_room() {
    for (bytes, left) in [
        (1, &[2, 3, 4][..]),
        (MAILBOX_BYTES + 1, &[3, 4]),
        (3 * MAILBOX_BYTES, &[4]),
    ] {
        let mut fixture = full_relay(None);
        assert_eq!(fixture.lack(bytes, |_| {}), left);
        assert!(fixture.has_metric(&format!(r#"deletions_total{{kind="evicted"}} {}"#, 4 - left.len())));
    }
}

#[test]
fn deletes_nothing_if_all_old_mailboxes_would_not_be_enough() {
    assert_eq!(full_relay(None).lack(3 * MAILBOX_BYTES + 1, |_| {}), [1, 2, 3, 4]);
}

#[test]
fn a_disk_lacks_also_what_other_programs_have_taken_of_its_reserve() {
    let lacking = |available| Room::new(available, 1_000, 50_000).lacking(10);
    let cases = [Some(1_010), Some(1_004), Some(100), None];
    assert_eq!(cases.map(lacking), [0, 6, 910, u64::MAX]);
}

#[test]
fn spares_a_mailbox_that_is_visited_after_the_search() {
    let visit = |fixture: &mut Fixture| {
        fixture.name = name(1);
        fixture.update(Mailbox::record_visit);
    };
    assert_eq!(full_relay(None).lack(1, visit), [1, 3, 4]);
}

#[test]
fn deletes_no_mailbox_before_a_deadline() {
    let deadline = Duration::from_secs(1_000 * DAY);
    assert_eq!(full_relay(Some(deadline)).lack(1, |_| {}), [1, 2, 3, 4]);
}
