//! Tests of the command `gossipstore`, with a real relay. `tests/e2e/tests/relay.spec.ts` tests it
//! together with a browser.

use std::process::{Output, Stdio};

use gossipstore_net::{Membership, Secret};
use gossipstore_relay::{Identity, MailboxOptions, Options, Relay};
use tempfile::TempDir;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
    process::Command,
};

/// A folder in which commands run, and a store at a relay of its own.
struct Shell {
    folder: TempDir,
    /// The key of the store's owner.
    key: String,
    relay: String,
}

const ADMIN_SECRET: &str = "the-secret-of-the-operator";

impl Shell {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut options = Options {
            mailboxes: Some(MailboxOptions {
                files_bytes: 4_000_000,
                ..MailboxOptions::new(folder.path().join("relay"))
            }),
            ..Options::new("127.0.0.1:0".parse().unwrap(), Identity::fresh())
        };
        options.admission.admin_secret = Some(blake3::hash(ADMIN_SECRET.as_bytes()));
        let relay = Relay::start(options).await.unwrap();
        let owner = Membership {
            relays: vec![relay.addresses()[0].to_string()],
            ..Membership::of_owner(Secret::from_name(&relay.peer_id().to_string()), "store")
        };
        tokio::spawn(relay.run(std::future::pending()));
        Self {
            folder,
            key: owner.to_text(),
            relay: owner.relays[0].clone(),
        }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_gossipstore"));
        command
            .args(line.split(' '))
            .env("GOSSIPSTORE_KEY", &self.key)
            .current_dir(&self.folder)
            .kill_on_drop(true);
        command
    }

    /// Runs a command that must end with this exit code. Returns all its output.
    async fn run(&self, line: &str, code: i32) -> String {
        Self::finish(self.command(line), line, code).await
    }

    /// Like [`Self::run`], without the owner's key.
    async fn run_as_guest(&self, line: &str, code: i32) -> String {
        let mut command = self.command(line);
        command.env_remove("GOSSIPSTORE_KEY");
        Self::finish(command, line, code).await
    }

    /// Like [`Self::run_as_guest`], with a link in the environment.
    async fn run_invited(&self, line: &str, link: &str, code: i32) -> String {
        let mut command = self.command(line);
        command
            .env_remove("GOSSIPSTORE_KEY")
            .env("GOSSIPSTORE_INVITATION", link);
        Self::finish(command, line, code).await
    }

    /// Like [`Self::run_as_guest`], with a link on standard input.
    async fn run_piped(&self, line: &str, link: &str, code: i32) -> String {
        let mut command = self.command(line);
        command.env_remove("GOSSIPSTORE_KEY").stdin(Stdio::piped());
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        child.stdin.take().unwrap().write_all(link.as_bytes()).await.unwrap();
        Self::check(child.wait_with_output().await.unwrap(), line, code)
    }

    async fn finish(mut command: Command, line: &str, code: i32) -> String {
        Self::check(command.output().await.unwrap(), line, code)
    }

    fn check(output: Output, line: &str, code: i32) -> String {
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}: {text}");
        text.trim_end().into()
    }
}

#[tokio::test]
async fn a_file_that_the_mailbox_refuses_leaves_the_former_value() {
    let shell = Shell::new().await;
    std::fs::write(shell.folder.path().join("large"), vec![1; 5_000_000]).unwrap();
    shell.run("set doc 1", 0).await;
    assert!(
        shell
            .run("files put doc large --timeout 3", 2)
            .await
            .contains("the former value stays")
    );
    assert_eq!(shell.run("get doc", 0).await, "1");

    #[cfg(unix)]
    {
        let mut put = shell.command("files put doc large").spawn().unwrap();
        while shell.run("get doc", 0).await == "1" && put.try_wait().unwrap().is_none() {}
        Command::new("kill")
            .arg(put.id().unwrap().to_string())
            .status()
            .await
            .unwrap();
        assert_eq!(put.wait().await.unwrap().code(), Some(2));
        assert_eq!(shell.run("get doc", 0).await, "1");
    }
}

#[tokio::test]
async fn a_store_that_is_taken_down_does_not_come_back() {
    let shell = Shell::new().await;
    shell.run("set a 1 --file owner.redb", 0).await;
    let link = format!("https://example.org/#join={}", shell.run("invite --public", 0).await);
    let read = async |code| shell.run_invited("get a --timeout 2", &link, code).await;
    let take_down = async |link: &str, secret: &str, relays: &str, code| {
        let line = format!("take-down - --admin-secret {secret}{relays}");
        shell.run_piped(&line, link, code).await
    };
    let own = format!(" --relay {}", shell.relay);
    assert!(take_down(&link, ADMIN_SECRET, "", 2).await.contains("--relay"));
    assert!(take_down(&link, "wrong", &own, 2).await.contains("--admin-secret"));
    let other = Shell::new().await.run("invite --public", 0).await;
    for field in ["#x#join=", "%23JOIN%3D", "?join="] {
        let ambiguous = link.replace('#', &format!("{field}{other}#"));
        assert!(
            take_down(&ambiguous, ADMIN_SECRET, &own, 2)
                .await
                .contains("several invitations")
        );
    }
    take_down(&link.replace("#join=", "?join=other#"), ADMIN_SECRET, &own, 2).await;
    assert_eq!(read(0).await, "1");

    let both = format!(" --relay ws://127.0.0.1:1{own}");
    let output = take_down(&link, ADMIN_SECRET, &both, 2).await;
    assert!(output.contains("ws://127.0.0.1:1 has not confirmed"), "{output}");
    let report: serde_json::Value = serde_json::from_str(output.lines().next().unwrap()).unwrap();
    assert!(report["deletedBytes"].as_u64().unwrap() > 0);
    let mailbox = shell
        .folder
        .path()
        .join("relay/mailboxes")
        .join(report["mailbox"].as_str().unwrap());
    let refused = shell.run("set a 2 --file owner.redb --timeout 2", 2).await;
    assert!(refused.contains("has taken this store down"), "{refused}");
    assert!(read(2).await.contains("has taken this store down"));
    assert_eq!(std::fs::read_dir(mailbox).unwrap().count(), 1);
    take_down(&link, ADMIN_SECRET, &own, 0).await;
}

#[tokio::test]
async fn commands_share_data_through_the_mailbox() {
    let shell = Shell::new().await;
    for line in [
        "set a/1 1",
        "set a/1 -2.5",
        r#"set b {"x":[null]}"#,
        "set a/2 2",
        "delete a/2",
    ] {
        assert_eq!(shell.run(line, 0).await, "");
    }
    assert_eq!(shell.run("get b", 0).await, r#"{"x":[null]}"#);
    assert_eq!(shell.run("get a/2", 1).await, "");
    assert_eq!(shell.run("list a/", 0).await, r#"{"key":"a/1","value":-2.5}"#);
    assert!(shell.run("status", 0).await.contains(r#""state": "saved""#));
}

#[tokio::test]
async fn a_bot_joins_is_promoted_and_removed() {
    let shell = Shell::new().await;
    shell.run("set a 1", 0).await;
    let invitation = shell.run("invite --role reader --uses 1", 0).await;
    let (start, end) = invitation.split_at(60);
    let pasted = format!("(example.org/%23join={start}\r\n{end}).\n");
    let key = shell.run_piped("join - --name bot", &pasted, 0).await;
    let key = key.lines().next().unwrap();
    let bot = async |line, code| shell.run_as_guest(&format!("{line} --key {key}"), code).await;
    assert!(
        shell
            .run_invited("join", &pasted, 2)
            .await
            .contains("as often as it allows")
    );
    assert_eq!(bot("get a", 0).await, "1");
    assert!(bot("set a 2", 2).await.contains("may not write"));
    assert!(bot("invite --role reader", 2).await.contains("only an admin"));

    let list: serde_json::Value = serde_json::from_str(&shell.run("members", 0).await).unwrap();
    let member = list["members"]
        .as_array()
        .unwrap()
        .iter()
        .find(|member| member["name"] == "bot");
    let id = member.unwrap()["id"].as_str().unwrap();
    shell.run(&format!("set-role {id} writer"), 0).await;
    bot("set a 2", 0).await;
    for terms in ["--uses 10", "--public"] {
        shell.run(&format!("invite {terms}"), 0).await;
    }
    let replicate = async { bot("replicate --file bot.redb", 2).await };
    let remove = async {
        bot("get a", 0).await;
        shell.run(&format!("remove {id}"), 0).await
    };
    let (replicated, report) = tokio::join!(replicate, remove);
    assert!(replicated.contains("was removed"));
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    assert!(
        report["ended"][0]["uses"] == 10 && report["kept"][0]["public"] == true,
        "{report}"
    );
    assert!(bot("get a", 2).await.contains("was removed"));
    assert_eq!(shell.run("get a", 0).await, "2");
}

#[tokio::test]
async fn a_public_link_reads_without_joining_until_it_is_revoked() {
    let shell = Shell::new().await;
    shell.run("set a 1", 0).await;
    let link = shell.run("invite --public", 0).await;
    assert_eq!(shell.run_invited("get a", &link, 0).await, "1");
    let list: serde_json::Value = serde_json::from_str(&shell.run("members", 0).await).unwrap();
    assert_eq!(list["members"].as_array().unwrap().len(), 1);
    shell
        .run(&format!("revoke {}", list["invitations"][0]["id"].as_str().unwrap()), 0)
        .await;
    assert!(shell.run_invited("get a", &link, 2).await.contains("revoked"));

    let link = shell.run("invite", 0).await;
    assert!(shell.run_invited("get a", &link, 2).await.contains("gossipstore join"));
}

#[tokio::test]
async fn a_late_newcomer_is_accepted_and_takes_the_store_over() {
    let shell = Shell::new().await;
    shell.run("set a 1", 0).await;
    let invitation = shell.run("invite --uses 1", 0).await;
    let get = async |file: &str, code| {
        shell
            .run_invited(&format!("get a --file {file}"), &invitation, code)
            .await
    };
    get("first", 0).await;
    assert!(get("late", 2).await.contains("as often as it allows"));
    let list: serde_json::Value = serde_json::from_str(&shell.run("members", 0).await).unwrap();
    let late = list["waiting"][0]["id"].as_str().unwrap();
    for line in [
        &format!("set-role {late} writer"),
        "compact",
        &format!("hand-over {late}"),
        "leave",
    ] {
        shell.run(line, 0).await;
    }
    assert!(shell.run("get a", 2).await.contains("has left"));
    let others = list["members"]
        .as_array()
        .unwrap()
        .iter()
        .map(|member| member["id"].as_str().unwrap());
    shell
        .run_as_guest(
            &format!("remove --file late {} --purge", Vec::from_iter(others).join(",")),
            0,
        )
        .await;
    assert!(get("first", 2).await.contains("removed"));
    assert_eq!(get("late", 0).await, "1");
}

#[tokio::test]
async fn rows_merge_field_by_field() {
    let shell = Shell::new().await;
    assert!(
        shell
            .run(r#"rows update cards r {"a":1}"#, 1)
            .await
            .contains("--upsert")
    );
    shell
        .run(r#"rows update cards r {"a":1,"b":1} --upsert --file one"#, 0)
        .await;
    shell
        .run(
            r#"rows update cards r {"a":2} --file one --no-wait --no-mailbox --relay ws://127.0.0.1:1"#,
            0,
        )
        .await;
    shell.run(r#"rows update cards r {"b":2}"#, 0).await;
    let row = shell.run("rows get cards r --file one", 0).await;
    assert!(
        row.starts_with(r#"{"a":2,"b":2,"conflicts":{},"id":"r","updatedAt":"#),
        "{row}"
    );
    assert_eq!(shell.run("rows list cards --file one", 0).await, row);
    shell.run(r#"rows update cards s {"a":3} --upsert --file one"#, 0).await;
    shell.run(r#"rows update cards t {"a":1} --upsert --file one"#, 0).await;
    let selected = r#"rows list cards --where {"a":{"lt":3}} --order-by -a --limit 1 --file one"#;
    assert_eq!(shell.run(selected, 0).await, row);
    assert_eq!(shell.run("list", 0).await, "");
    shell.run("rows delete cards r --file one", 0).await;
    assert_eq!(shell.run("rows get cards r", 1).await, "");
}

/// Returns the listed rows without the time and the author of their last change.
async fn fields_of(shell: &Shell, collection: &str) -> Vec<serde_json::Value> {
    let listed = shell.run(&format!("rows list {collection} --file one"), 0).await;
    let parse = |line| {
        let mut row: serde_json::Map<_, _> = serde_json::from_str(line).unwrap();
        row.retain(|name, _| !name.starts_with("updated"));
        row.into()
    };
    listed.lines().map(parse).collect()
}

#[tokio::test]
async fn printed_rows_are_imported_as_they_were_however_the_file_is_saved() {
    let shell = Shell::new().await;
    let import = async |collection: &str, text: &str| {
        std::fs::write(shell.folder.path().join("rows"), text).unwrap();
        shell.run(&format!("rows import {collection} rows --file one"), 0).await
    };
    let typed =
        r#"{"id":"Ä-1","due":{"$tag":1,"value":1804118400.5},"tags":{"$tag":258,"value":["a"]},"n":{"$bigint":"5"}}"#;
    assert_eq!(
        import("cards", &format!("{typed}\n{{\"id\":\"Ö-1\"}}")).await,
        r#"{"existing":0,"inserted":2}"#
    );
    let (printed, expected) = (shell.run("rows list cards", 0).await, fields_of(&shell, "cards").await);
    assert_eq!(expected[0]["due"]["value"], 1_804_118_400.5);
    let pretty = printed.replace(",\"", ",\n  \"");
    let saved = [
        format!("\u{feff}{}\r\n", printed.replace('\n', "\r\n\r\n")),
        format!("\n [{}]\n", printed.replace('\n', ",\n")),
        pretty,
    ];
    for (number, text) in saved.iter().enumerate() {
        import(&number.to_string(), text).await;
        assert_eq!(fields_of(&shell, &number.to_string()).await, expected);
    }

    shell
        .run(
            &format!("rows update cards Ä-1 {} --file one", printed.lines().next().unwrap()),
            0,
        )
        .await;
    assert_eq!(fields_of(&shell, "cards").await, expected);
    assert_eq!(
        import("cards", r#"{"id":"Ä-1","n":6}"#).await,
        r#"{"existing":1,"inserted":0}"#
    );
    let row = &fields_of(&shell, "cards").await[0];
    assert_eq!((&row["n"], &row["tags"]), (&6.into(), &expected[0]["tags"]));
}

#[tokio::test]
async fn an_import_names_a_bad_line_and_how_much_it_has_written() {
    let shell = Shell::new().await;
    let import = async |bytes: &[u8]| {
        std::fs::write(shell.folder.path().join("rows"), bytes).unwrap();
        shell.run("rows import cards rows --file one", 2).await
    };
    for (bytes, message) in [
        (
            &b"\n{\"id\":\"a\"}\n{\"id\":\"a\"}\n"[..],
            "line 3: line 2 has the id \"a\", too",
        ),
        (b"[{\"id\":\"a\"},\n{\"id\":7}]", "line 2: each row needs an \"id\""),
        (
            b"{\"id\":\"a\"}\n{\"id\":\"b\",\"n\":1234567890123456789}",
            "line 2: 1234567890123456789 would be rounded",
        ),
        (
            b"{\"id\":\"a\",\"updatedAt\":1}",
            "line 1: every row has its own \"updatedAt\"",
        ),
        (
            b"{\"id\":\"a\",\"v\":{\"$raw\":\"GAA=\"}}",
            "only for the value of a key",
        ),
        (b"{\"id\":\"a\"}\n{\"id\":\"b\"", "line 2: EOF"),
        (b"{\"id\":\"\xc4-1\"}", "in UTF-8"),
        (b"\xff\xfe{\0}\0", "in UTF-8"),
        (b"id;name\na;b", "it takes JSON Lines"),
        (b"\"id\",\"name\"\n", "it takes JSON Lines"),
        (b"Cards of May\n{\"id\":\"a\"}", "line 1: expected value"),
    ] {
        let printed = import(bytes).await;
        assert!(
            printed.contains("nothing was imported") && printed.contains(message),
            "{printed}"
        );
    }
    assert_eq!(shell.run("rows list cards --file one", 0).await, "");
    let printed = import(format!("{{\"id\":\"a\"}}\n{{\"id\":\"{}\"}}", "x ".repeat(600)).as_bytes()).await;
    assert!(
        printed.contains("only the first 1 of 2 rows were imported; line 2"),
        "{printed}"
    );
    assert_eq!(shell.run("rows list cards", 0).await.lines().count(), 1);
}

#[tokio::test]
async fn a_backup_fills_another_store() {
    let [from, to] = [Shell::new().await, Shell::new().await];
    from.run("set a 1", 0).await;
    from.run("export backup", 0).await;
    std::fs::rename(from.folder.path().join("backup"), to.folder.path().join("backup")).unwrap();
    to.run("import backup", 0).await;
    assert_eq!(to.run("get a", 0).await, "1");
}

#[tokio::test]
async fn files_pass_through_the_mailbox_and_through_a_backup() {
    let [from, to] = [Shell::new().await, Shell::new().await];
    let photo = Vec::from_iter((0..1_200_000_u32).map(|at| (at % 251) as u8));
    std::fs::write(from.folder.path().join("a.jpg"), &photo).unwrap();
    from.run("files put photo a.jpg --type image/jpeg", 0).await;
    from.run("files put cover a.jpg --row cards r", 0).await;
    assert!(
        from.run("get photo", 0)
            .await
            .ends_with(r#""name":"a.jpg","size":1200000,"type":"image/jpeg"}}"#)
    );
    from.run("export backup", 0).await;
    let mut backup = std::fs::read(from.folder.path().join("backup")).unwrap();
    std::fs::write(to.folder.path().join("short"), &backup[..backup.len() - 1]).unwrap();
    assert!(to.run("import short", 2).await.contains("incomplete"));
    std::fs::write(to.folder.path().join("backup"), &backup).unwrap();
    *backup.last_mut().unwrap() ^= 1;
    std::fs::write(to.folder.path().join("flipped"), &backup).unwrap();
    assert!(to.run("import flipped --file replica", 2).await.contains("a.jpg"));
    to.run("get photo --file replica", 1).await;
    to.run("import backup --file replica", 0).await;
    for place in ["photo", "cover --row cards r"] {
        to.run(&format!("files get {place} copy"), 0).await;
        assert!(std::fs::read(to.folder.path().join("copy")).unwrap() == photo);
    }
}

#[tokio::test]
async fn restore_writes_the_difference() {
    let shell = Shell::new().await;
    for line in ["set a 1", "set b 1", "export backup", "set a 2", "set c 1"] {
        shell.run(line, 0).await;
    }
    assert_eq!(
        shell.run("restore backup --keep-new-keys", 0).await,
        r#"{"deleted":0,"unreverted":0,"written":1}"#
    );
    assert_eq!(
        shell.run("restore backup", 0).await,
        r#"{"deleted":1,"unreverted":0,"written":0}"#
    );
    assert_eq!(shell.run("get a", 0).await, "1");
}

#[tokio::test]
async fn keys_and_rows_expire() {
    let shell = Shell::new().await;
    for line in [
        "set a 1 --ttl 1ms",
        "set b 1 --ttl 30d",
        "rows update cards r {} --upsert --ttl 1ms",
    ] {
        shell.run(line, 0).await;
    }
    assert_eq!(shell.run("list", 0).await, r#"{"key":"b","value":1}"#);
    shell.run("rows get cards r", 1).await;
}

#[cfg(unix)]
#[tokio::test]
async fn an_export_follows_no_link_beside_its_file() {
    let shell = Shell::new().await;
    let [target, link] = ["target", "backup.new"].map(|name| shell.folder.path().join(name));
    std::fs::write(&target, "another user's").unwrap();
    std::os::unix::fs::symlink(&target, link).unwrap();
    shell.run("set a 1", 0).await;
    shell.run("export backup", 0).await;
    assert_eq!(std::fs::read(target).unwrap(), b"another user's");
}

#[tokio::test]
async fn watch_prints_entries_and_then_changes() {
    let shell = Shell::new().await;
    shell.run("set a 1", 0).await;
    let mut watch = shell.command("watch a").stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    assert_eq!(lines.next_line().await.unwrap().unwrap(), r#"{"key":"a","value":1}"#);
    shell.run("set b 2", 0).await;
    shell.run("delete a", 0).await;
    assert_eq!(lines.next_line().await.unwrap().unwrap(), r#"{"key":"a"}"#);
}

#[tokio::test]
async fn a_replica_serves_its_file_without_key_and_mailbox() {
    let shell = Shell::new().await;
    shell
        .run("set a 1 --file gossipstore.redb --no-wait --no-mailbox", 0)
        .await;
    let _replica = shell
        .command("replicate --no-mailbox")
        .env_remove("GOSSIPSTORE_KEY")
        .spawn()
        .unwrap();
    assert_eq!(shell.run("get a --no-mailbox", 0).await, "1");
    shell.run("set a 2 --no-mailbox", 0).await;
    assert_eq!(shell.run("get a --no-mailbox", 0).await, "2");
}

#[tokio::test]
async fn failures_name_the_reason() {
    let shell = Shell::new().await;
    for (line, reason) in [
        ("set a milk", "not JSON"),
        ("set a 1 --no-wait", "needs a --file"),
        ("set a 1 --relay ws://127.0.0.1:1 --timeout 1", "nothing was written"),
        ("join AAAA", "standard input"),
        ("export backup", "no backup was written"),
        ("rows update cards r 5", "no JSON object"),
        (r#"rows update cards r {"id":1}"#, "leave it out"),
        ("set a 1 --ttl 60", "a unit"),
        ("files put a missing", "cannot store missing"),
        ("import missing", "cannot read missing"),
    ] {
        let output = shell.run(line, 2).await;
        assert!(output.contains(reason), "{output}");
    }
}

#[tokio::test]
async fn no_failure_quotes_an_invitation_a_key_or_a_phrase() {
    let shell = Shell::new().await;
    let invitation = shell.run("invite", 0).await;
    let link = format!("https://example.org/#join={invitation}");
    for (line, secret) in [
        (link.clone(), &invitation[..40]),
        (format!("join {link}"), &invitation[..40]),
        (format!("replicate {link}"), &invitation[..40]),
        (format!("take-down {link}"), &invitation[..40]),
        (format!("get a --invitation={link}"), &invitation[..40]),
        (format!("get a --relay {link}"), &invitation[..40]),
        (format!("get a --file missing/{}", shell.key), &shell.key[..40]),
        ("replicate-account --phrase zebra zero zone zoo".into(), "zone"),
    ] {
        let output = shell.run(&line, 2).await;
        assert!(!output.contains(secret), "{output}");
    }
}

#[tokio::test]
async fn the_text_of_users_cannot_control_the_terminal() {
    let shell = Shell::new().await;
    let text = "a\u{1b}[2J\u{7f}\u{9b}\u{202e}\u{2066}\r\n\u{fc}";
    let value = serde_json::Value::from(text);
    shell.run(&format!("set {text} {value} --name {text}"), 0).await;
    shell
        .run(&format!("rows update cards {text} {{{value}:1}} --upsert"), 0)
        .await;
    for (line, code) in [
        ("list".into(), 0),
        ("members".into(), 0),
        ("rows list cards".into(), 0),
        (format!("rows update {text} {text} {{}}"), 1),
        (format!("files get {text} copy"), 2),
    ] {
        let output = shell.run(&line, code).await;
        assert!(output.contains("[2J\\u007f\\u009b\\u202e\\u2066"), "{output:?}");
        assert!(!output.contains(['\u{1b}', '\r']), "{output:?}");
    }
    let printed = shell.run(&format!("get {text}"), 0).await;
    assert_eq!(serde_json::from_str::<String>(&printed).unwrap(), text);
    assert!(printed.contains('\u{fc}'));
}

#[tokio::test]
async fn a_key_that_begins_with_a_hyphen_is_no_flag() {
    let shell = Shell::new().await;
    let answer = shell.run_as_guest("get a --key=-py8H", 2).await;
    assert_eq!(shell.run_as_guest("get a --key -py8H", 2).await, answer);
}

#[tokio::test]
async fn a_broken_pipe_is_a_failure_unless_the_command_prints_a_list() {
    let shell = Shell::new().await;
    shell.run("set a 1", 0).await;
    for (line, code) in [("list", 0), ("export /dev/stdout", 2)] {
        let (reader, writer) = std::io::pipe().unwrap();
        drop(reader);
        let status = shell.command(line).stdout(writer).stderr(Stdio::null()).status().await;
        assert_eq!(status.unwrap().code(), Some(code), "{line}");
    }
}

#[tokio::test]
async fn an_export_names_a_relay_that_it_cannot_read() {
    let shell = Shell::new().await;
    shell.run("set a 1", 0).await;
    let relay = Membership::from_text(&shell.key).unwrap().relays.remove(0);
    let output = shell
        .run(&format!("export backup --relay {relay} --relay ws://127.0.0.1:1"), 0)
        .await;
    assert!(
        output.contains("lacks any writes that only ws://127.0.0.1:1 has"),
        "{output}"
    );
}

#[tokio::test]
async fn every_command_closes_its_file_so_that_a_damaged_value_costs_only_itself() {
    let shell = Shell::new().await;
    let local = "--file store.redb --no-wait --no-mailbox";
    let path = shell.folder.path().join("store.redb");
    shell.run(&format!("set other 1 {local}"), 0).await;
    for letter in b'a'..b'k' {
        let text = String::from_utf8(vec![letter; 8_000]).unwrap();
        shell.run(&format!("set large \"{text}\" {local}"), 0).await;
        let mut bytes = std::fs::read(&path).unwrap();
        let at = bytes
            .windows(1_000)
            .position(|window| window == &text.as_bytes()[..1_000]);
        bytes[at.unwrap() + 500] ^= 1;
        std::fs::write(&path, bytes).unwrap();
        assert!(shell.run(&format!("get large {local}"), 2).await.contains("is damaged"));
        assert_eq!(shell.run(&format!("get other {local}"), 0).await, "1");
    }
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_replica_whose_file_fails_does_not_exit_with_success() {
    let shell = Shell::new().await;
    let mut replica = Command::new("sh")
        .args([
            "-c",
            "trap '' XFSZ; exec \"$0\" replicate",
            env!("CARGO_BIN_EXE_gossipstore"),
        ])
        .env("GOSSIPSTORE_KEY", &shell.key)
        .current_dir(&shell.folder)
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let id = replica.id().unwrap();
    let run = async |line: String| assert!(Command::new("sh").args(["-c", &line]).status().await.unwrap().success());
    let mut lines = BufReader::new(replica.stderr.take().unwrap()).lines();
    lines.next_line().await.unwrap();
    run(format!("prlimit --pid {id} --fsize=1")).await;
    let _writer = shell.command("set a 1").spawn().unwrap();
    while !lines.next_line().await.unwrap().unwrap().contains("retried") {}
    run(format!("kill {id}")).await;
    assert_eq!(replica.wait().await.unwrap().code(), Some(2));
}
