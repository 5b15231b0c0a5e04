//! The command line.

use std::path::PathBuf;

use clap::{Parser, Subcommand};

/// A member of a GossipStore without a browser. Values are read and written as JSON.
///
/// Each command first syncs with a mailbox or another member, and again after it has written. Exit
/// codes: 0 success, 1 there is no such key or row, 2 failure.
#[derive(Parser)]
#[command(name = "gossipstore", version)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,

    /// The invitation to the store, or a link that contains it. Prefer the variable: other users of
    /// this machine can see flags.
    #[arg(long, global = true, env = "GOSSIPSTORE_INVITATION", hide_env_values = true)]
    pub(crate) invitation: Option<String>,

    /// The file that keeps the replica and its secret, for one process at a time. [default: none;
    /// gossipstore.redb for replicate]
    #[arg(long, global = true, env = "GOSSIPSTORE_FILE")]
    pub(crate) file: Option<PathBuf>,

    /// A relay to use instead of those in the invitation. May be repeated.
    #[arg(long, global = true, value_name = "URL")]
    pub(crate) relay: Vec<String>,

    /// A host to which a cluster of relays may refer this member, such as '*.example.org'. May be
    /// repeated.
    #[arg(
        long,
        global = true,
        value_name = "HOST",
        env = "GOSSIPSTORE_REFERRALS",
        value_delimiter = ','
    )]
    pub(crate) referral: Vec<String>,

    /// Use no mailboxes: exchange data only with members who are online.
    #[arg(long, global = true)]
    pub(crate) no_mailbox: bool,

    /// Do not wait for others: use the data in --file as it is.
    #[arg(long, global = true)]
    pub(crate) no_wait: bool,

    /// The longest wait for each sync, in seconds.
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 60)]
    pub(crate) timeout: u32,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Keeps a full replica in a file and serves it to other members, until it is stopped.
    Replicate {
        /// The invitation or link. Only the first start needs it. Prefer the variable
        /// GOSSIPSTORE_INVITATION: other users of this machine can see arguments.
        #[arg(value_name = "INVITATION")]
        link: Option<String>,
    },
    /// Prints the value of a key.
    Get { key: String },
    /// Sets a key to a JSON value, such as 5, '"milk"' or '{"done":true}'. Reads standard input for
    /// -.
    Set {
        key: String,
        #[arg(allow_negative_numbers = true)]
        json: String,
    },
    /// Deletes a key.
    Delete { key: String },
    /// Prints the entries under a prefix, each as a line {"key":…,"value":…}.
    List {
        #[arg(default_value = "")]
        prefix: String,
    },
    /// Prints the entries like list, and then each change. A deleted key has no "value".
    Watch {
        #[arg(default_value = "")]
        prefix: String,
    },
    /// Reads and writes the rows of a collection.
    #[command(subcommand)]
    Rows(RowsCommand),
    /// Writes a backup, in the format of the package's export().
    Export { backup: PathBuf },
    /// Merges a backup into the store.
    Import { backup: PathBuf },
    /// Prints members, relays, mailboxes and storage as JSON.
    Status,
}

#[derive(Subcommand)]
pub(crate) enum RowsCommand {
    /// Prints all rows in the order of their ids, each as a line of JSON.
    List { collection: String },
    /// Prints a row: its fields, "id", "updatedAt", "updatedBy" and "conflicts".
    Get { collection: String, id: String },
    /// Sets the fields of a JSON object, such as '{"done":true}', and leaves the others. Reads
    /// standard input for -.
    Update {
        collection: String,
        id: String,
        json: String,
        /// Creates the row if it does not exist.
        #[arg(long)]
        upsert: bool,
    },
    /// Deletes a row.
    Delete { collection: String, id: String },
}
