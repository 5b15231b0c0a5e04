//! The command line.

use std::{path::PathBuf, time::Duration};

use clap::{
    Args, Parser, Subcommand, ValueEnum,
    error::{ContextKind, ContextValue, ErrorKind},
};
use gossipstore_core::replica::Operation;

/// A member of a GossipStore without a browser. Values are read and written as JSON.
///
/// Each command first syncs with a mailbox or another member, and again after it has written. Exit
/// codes: 0 success, 1 there is no such key or row, 2 failure.
///
/// The variable GOSSIPSTORE_INVITATION takes a public link, or an invitation by which a --file
/// joins.
#[derive(Parser)]
#[command(name = "gossipstore", version)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,

    /// The key of a member, as join prints it. Prefer the variable: other users of this machine can
    /// see flags.
    #[arg(
        long = "key",
        id = "member_key",
        value_name = "KEY",
        global = true,
        env = "GOSSIPSTORE_KEY",
        // One in 64 keys begins with a hyphen.
        allow_hyphen_values = true,
        hide_env_values = true
    )]
    pub(crate) key: Option<String>,

    /// The name that this member takes, unless it has one.
    #[arg(long, global = true)]
    pub(crate) name: Option<String>,

    /// The file that keeps the replica and its secret, for one process at a time. [default: none;
    /// gossipstore.redb for replicate]
    #[arg(long, global = true, env = "GOSSIPSTORE_FILE")]
    pub(crate) file: Option<PathBuf>,

    /// A relay to use instead of those in the invitation. May be repeated.
    #[arg(
        long,
        global = true,
        value_name = "URL",
        env = "GOSSIPSTORE_RELAYS",
        value_delimiter = ','
    )]
    pub(crate) relay: Vec<String>,

    /// A JSON Web Token, for relays that require one. Needs --relay, so that it goes to no others.
    /// Prefer the variable: other users of this machine can see flags.
    #[arg(long, global = true, env = "GOSSIPSTORE_TOKEN", hide_env_values = true)]
    pub(crate) token: Option<String>,

    /// A file with such a token. It is read again every ten seconds, so it can be renewed.
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "GOSSIPSTORE_TOKEN_FILE",
        conflicts_with = "token"
    )]
    pub(crate) token_file: Option<PathBuf>,

    /// Use no mailboxes: exchange data only with online members.
    #[arg(long, global = true)]
    pub(crate) no_mailbox: bool,

    /// Do not wait for others: use the data in --file as it is.
    #[arg(long, global = true)]
    pub(crate) no_wait: bool,

    /// The longest wait for each sync, in seconds.
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 60)]
    pub(crate) timeout: u32,
}

impl Arguments {
    /// Parses the command line. Returns the lines of a message if it is wrong, and exits after
    /// printing the help or the version.
    pub(crate) fn read() -> Result<Self, String> {
        Self::try_parse().map_err(|mut error| {
            if !error.use_stderr() {
                error.exit();
            }
            // A stray word may be a part of a phrase that has lost its quotes.
            if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidArg)
                && error.kind() == ErrorKind::UnknownArgument
                && !word.starts_with('-')
            {
                error.insert(ContextKind::InvalidArg, ContextValue::String("[hidden]".into()));
            }
            error.to_string()
        })
    }
}

/// The argument `-`.
#[derive(Clone, Copy)]
pub(crate) struct Stdin;

#[derive(Args)]
pub(crate) struct AccountArguments {
    /// The directory for the stores and their keys.
    #[arg(default_value = "gossipstore-account")]
    pub(crate) directory: PathBuf,

    /// The twelve words of the account. Only a start that signs in needs them, and they are not
    /// stored. Prefer the variable: other users of this machine can see flags.
    #[arg(long, env = "GOSSIPSTORE_PHRASE", hide_env_values = true)]
    pub(crate) phrase: Option<String>,

    /// In place of a phrase: the 32 bytes that an app's login keeps, in hexadecimal.
    #[arg(long, env = "GOSSIPSTORE_SECRET", hide_env_values = true, conflicts_with = "phrase")]
    pub(crate) secret: Option<String>,

    /// Copies all stores to each relay of the account, and ends. It fails unless all copies are
    /// complete. To move an account, name the old and the new relay with --relay.
    #[arg(long)]
    pub(crate) fill_mailboxes: bool,
}

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Becomes a member, and prints a value for GOSSIPSTORE_KEY. Keep that secret.
    Join {
        /// Reads the invitation or link from standard input, and not from GOSSIPSTORE_INVITATION.
        #[arg(value_name = "-", value_parser = parse_stdin)]
        stdin: Option<Stdin>,
    },
    #[command(flatten)]
    Members(MembersCommand),
    /// Keeps a full replica, with all its files, in a file and serves it to other members, until it
    /// is stopped.
    Replicate {
        /// Reads the invitation or link from standard input, and not from GOSSIPSTORE_INVITATION.
        /// Only the first start needs one.
        #[arg(value_name = "-", value_parser = parse_stdin)]
        stdin: Option<Stdin>,
    },
    /// Signs in as a device of an account, and replicates all its stores, until it is stopped.
    ReplicateAccount(AccountArguments),
    /// Prints the value of a key.
    Get { key: String },
    /// Sets a key to a JSON value, such as 5, '"milk"' or '{"done":true}'. Reads standard input for
    /// -.
    Set {
        key: String,
        #[arg(allow_negative_numbers = true)]
        json: String,
        #[command(flatten)]
        expiry: Expiry,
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
    /// Stores and reads files, as the values of keys or of fields.
    #[command(subcommand)]
    Files(FilesCommand),
    /// Writes a backup, in the format of the package's export().
    Export {
        backup: PathBuf,
        /// Leaves out the bytes of files.
        #[arg(long)]
        no_files: bool,
        /// Goes on if no mailbox and no member has a file, and prints its name.
        #[arg(long)]
        skip_missing_files: bool,
        /// Goes on although only a part of the store has arrived.
        #[arg(long)]
        allow_partial: bool,
    },
    /// Merges a backup into the store.
    Import { backup: PathBuf },
    /// Makes the store read like a backup, for all members, by writing the difference.
    Restore {
        backup: PathBuf,
        /// Leaves the keys and rows that the backup lacks.
        #[arg(long)]
        keep_new_keys: bool,
        /// Takes the backup of another store, although this one has data.
        #[arg(long)]
        from_other_store: bool,
        /// Goes on although only a part of the store has arrived.
        #[arg(long)]
        allow_partial: bool,
    },
    /// Gives the mailbox at each relay all writes and files, and fails unless all are complete. To
    /// move a store, name the old and the new relay with --relay.
    FillMailboxes,
    /// For the operator of a relay: deletes the mailbox of a reported link at each --relay, for
    /// good. Prints a line of JSON for each, with the subjects that have used it.
    TakeDown {
        /// Reads any link or invitation to the store from standard input.
        #[arg(value_name = "-", value_parser = parse_stdin)]
        stdin: Stdin,
        /// The --admin-secret of the relays. Prefer the variable: other users of this machine can
        /// see flags.
        #[arg(
            long,
            value_name = "TEXT",
            env = "GOSSIPSTORE_RELAY_ADMIN_SECRET",
            hide_env_values = true,
            allow_hyphen_values = true
        )]
        admin_secret: String,
    },
    /// Prints members, relays, mailboxes and storage as JSON.
    Status,
}

impl Command {
    /// Returns whether it prints lines, of which a reader may want only the first.
    pub(crate) fn prints_list(&self) -> bool {
        matches!(
            self,
            Self::List { .. }
                | Self::Watch { .. }
                | Self::Rows(RowsCommand::List { .. })
                | Self::Members(MembersCommand::Members)
        )
    }
}

#[derive(Subcommand)]
pub(crate) enum MembersCommand {
    /// Prints the members, the newcomers that wait and the open invitations as JSON.
    Members,
    /// Prints a new invitation.
    Invite {
        /// A reader or a writer. Appoint admins with set-role. [default: writer]
        #[arg(long)]
        role: Option<Role>,
        /// How many may join by it. [default: 10]
        #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1000))]
        uses: Option<u32>,
        /// The time after which it ends, such as 12h. [default: 7d; never with --public]
        #[arg(long, value_name = "TIME", value_parser = parse_duration)]
        expires: Option<Duration>,
        /// Lets anybody read, without becoming a member.
        #[arg(long, conflicts_with_all = ["role", "uses"])]
        public: bool,
    },
    /// Changes the role of a member, or accepts a newcomer that waits.
    SetRole {
        #[arg(allow_hyphen_values = true)]
        member: String,
        role: Role,
        #[command(flatten)]
        force: Force,
    },
    /// Removes members, or newcomers that wait. The removal of a member ends all invitations for
    /// several people. Prints the invitations that have "ended" and those that are "kept", as JSON.
    Remove {
        /// Their ids, with commas between.
        #[arg(allow_hyphen_values = true)]
        members: String,
        /// Also removes all members that these admins have let in.
        #[arg(long)]
        purge: bool,
        #[command(flatten)]
        force: Force,
    },
    /// Ends an invitation, given its id.
    Revoke {
        id: String,
        /// Also removes the members that have joined by it, except admins.
        #[arg(long)]
        remove_members: bool,
        #[command(flatten)]
        force: Force,
    },
    /// Gives up the role of this member.
    Leave,
    /// Makes another member the owner, for good.
    HandOver {
        #[arg(allow_hyphen_values = true)]
        member: String,
        #[command(flatten)]
        force: Force,
    },
    /// Makes room in this admin's part of the membership log. That revokes its invitations.
    Compact {
        #[command(flatten)]
        force: Force,
    },
    /// Lets the members stay that are listed as "returned".
    KeepReturned,
    /// Accepts the uploads of removed members that hold the only copy of other members' writes.
    /// That includes the removed members' own changes in them, so export first.
    AcceptStrandedWrites,
}

#[derive(Clone, Copy, ValueEnum)]
pub(crate) enum Role {
    Reader,
    Writer,
    Admin,
}

#[derive(Args)]
pub(crate) struct Force {
    /// Goes on if a mailbox does not answer. Changes that only it knows may be lost.
    #[arg(long)]
    pub(crate) force: bool,
}

#[derive(Subcommand)]
pub(crate) enum RowsCommand {
    /// Prints rows, each as a line of JSON.
    List {
        collection: String,
        /// The conditions of a query as JSON, such as '{"minutes":{"lt":30}}'.
        #[arg(long = "where", value_name = "JSON")]
        conditions: Option<String>,
        /// The fields to sort by, such as done,-due. A minus sorts from high to low.
        #[arg(
            long,
            value_name = "FIELDS",
            default_value = "id",
            value_delimiter = ',',
            allow_hyphen_values = true
        )]
        order_by: Vec<String>,
        /// The most rows to print.
        #[arg(long, value_name = "ROWS")]
        limit: Option<usize>,
    },
    /// Prints a row: its fields, "id", "updatedAt", "updatedBy" and "conflicts".
    Get { collection: String, id: String },
    /// Prints the plain text of a document, as a JSON string.
    Text {
        collection: String,
        id: String,
        field: String,
    },
    /// Sets the fields of a JSON object, such as '{"done":true}', and leaves the others. Reads
    /// standard input for -.
    Update {
        collection: String,
        id: String,
        json: String,
        /// Creates the row if it does not exist.
        #[arg(long)]
        upsert: bool,
        #[command(flatten)]
        expiry: Expiry,
    },
    /// Inserts the rows of JSON Lines, as list prints them, or of a JSON array. Of a row that
    /// exists, it sets the given fields. Reads standard input for -.
    Import { collection: String, path: PathBuf },
    /// Deletes a row.
    Delete { collection: String, id: String },
}

#[derive(Subcommand)]
pub(crate) enum FilesCommand {
    /// Stores a file.
    Put {
        #[command(flatten)]
        place: Place,
        path: PathBuf,
        /// The media type, such as image/jpeg.
        #[arg(long = "type", value_name = "TYPE", default_value = "")]
        media_type: String,
        #[command(flatten)]
        expiry: Expiry,
    },
    /// Writes the bytes of a stored file to a path, such as /dev/stdout.
    Get {
        #[command(flatten)]
        place: Place,
        path: PathBuf,
    },
}

/// A key, or a field of a row.
#[derive(Args)]
pub(crate) struct Place {
    /// The key, or with --row the field.
    pub(crate) key: String,
    /// The row that has the field. put creates it if it does not exist.
    #[arg(long, num_args = 2, value_names = ["COLLECTION", "ID"])]
    pub(crate) row: Vec<String>,
}

#[derive(Args)]
pub(crate) struct Expiry {
    /// Lets the value, or a row that is created, expire after this time: 500ms, 90s, 15m, 12h or
    /// 30d.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    ttl: Option<Duration>,
}

impl Expiry {
    pub(crate) fn apply_to(&self, operation: Operation) -> Operation {
        match self.ttl {
            Some(ttl) => Operation::Expiring(ttl, operation.into()),
            None => operation,
        }
    }
}

fn parse_stdin(text: &str) -> Result<Stdin, &'static str> {
    (text == "-")
        .then_some(Stdin)
        .ok_or("all users of this machine can see arguments; pass `-`, and the link on standard input")
}

fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let units = [
        ("ms", 1),
        ("s", 1_000),
        ("m", 60_000),
        ("h", 3_600_000),
        ("d", 86_400_000),
    ];
    let ms = units
        .into_iter()
        .find_map(|(unit, ms): (_, u64)| text.strip_suffix(unit)?.parse::<u64>().ok()?.checked_mul(ms));
    ms.filter(|ms| *ms > 0)
        .map(Duration::from_millis)
        .ok_or("expected a whole number from 1 and a unit, such as 90s")
}
