//! A member in a separate process, so that its memory can be measured.

use std::process::Stdio;

use tokio::{
    io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines},
    process::{Child, ChildStdin, ChildStdout, Command},
};

use super::support::{Member, RunningRelay, TIMEOUT};

/// A member in a separate process.
pub(crate) struct MemberProcess {
    process: Child,
    commands: ChildStdin,
    responses: Lines<BufReader<ChildStdout>>,
}

impl MemberProcess {
    pub(crate) async fn open(store: &str, relay: &RunningRelay) -> Self {
        let mut process = Command::new(std::env::current_exe().unwrap())
            .args([
                "--exact",
                "network::member_process::member_process",
                "--ignored",
                "--nocapture",
            ])
            .envs([("GOSSIPSTORE_STORE", store), ("GOSSIPSTORE_RELAY", &relay.address)])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let commands = process.stdin.take().unwrap();
        let responses = BufReader::new(process.stdout.take().unwrap()).lines();
        Self {
            process,
            commands,
            responses,
        }
    }

    /// Sends a command and returns the answer; see [`member_process`].
    pub(crate) async fn request(&mut self, command: &str) -> usize {
        self.commands
            .write_all(format!("{command}\n").as_bytes())
            .await
            .unwrap();
        let response = async {
            loop {
                let line = self
                    .responses
                    .next_line()
                    .await
                    .unwrap()
                    .expect("the process is running");
                if let Some(response) = line.strip_prefix("answer ") {
                    return response.parse().unwrap();
                }
            }
        };
        let response = tokio::time::timeout(TIMEOUT, response).await;
        response.unwrap_or_else(|_| panic!("no answer to {command}"))
    }

    pub(crate) async fn end(mut self) {
        drop(self.commands);
        assert!(self.process.wait().await.unwrap().success());
    }
}

/// Executes commands from standard input, one in each line: `peers N` and `keys N` wait for that
/// number, `put` writes a key, and `memory` returns the highest memory use so far in bytes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "started by another test in a separate process"]
async fn member_process() {
    fn peak() -> usize {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap();
        1024 * line.trim().trim_end_matches(" kB").parse::<usize>().unwrap()
    }

    let [store, relay] = ["GOSSIPSTORE_STORE", "GOSSIPSTORE_RELAY"].map(std::env::var);
    let (Ok(store), Ok(relay)) = (store, relay) else {
        // Started together with all ignored tests, without a command.
        return;
    };
    let member = Member::open_at(&store, [relay]);
    let mut commands = BufReader::new(tokio::io::stdin()).lines();
    while let Some(line) = commands.next_line().await.unwrap() {
        let (command, count) = line.split_once(' ').unwrap_or((&line, "0"));
        let count = count.parse().unwrap();
        let response = match command {
            "peers" => {
                member.until_status("peers", |status| status.peers.len() == count).await;
                count
            }
            "keys" => {
                member.until("keys", |member| member.len() == count).await;
                count
            }
            "put" => {
                member.put("after", "value").await;
                member.len()
            }
            "memory" => peak(),
            other => panic!("unknown command: {other}"),
        };
        println!("answer {response}");
    }
}
