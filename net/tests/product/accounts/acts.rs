//! The acts of a thief before the lock-out. "Acts of a thief" in
//! `docs/internals/security-reference.md` has a statement for each.

use gossipstore_core::{
    id::MemberId,
    membership::{ADMINS_MAX, Body, Draft, Enrollment, Keys, OperationId, POLICY_BYTES_MAX, Statement, Table, Value},
    testing::put,
};
use gossipstore_net::{ChangeOptions, Invitation, InviteOptions, LeaveOptions, MemberRole, Options, Secret};

use super::{World, client::Flow};
use crate::network::SECOND;

/// The relay that the application does not name.
pub(super) const THIEFS_RELAY: usize = 0;

/// A thief in one store.
pub(super) struct Thief {
    pub(super) store: usize,
    /// The node with the stolen keys of that store, and that of the account's own.
    pub(super) node: usize,
    pub(super) list: usize,
    /// The nodes of the identities that the thief has made.
    pub(super) identities: Vec<usize>,
}

pub(super) type Act = fn(&mut World, &mut Thief) -> Flow;

pub(super) const ACTS: [(&str, Act); 12] = [
    ("invites a second identity", |world, thief| {
        world.let_in(thief).map(drop)
    }),
    ("makes a public link", World::make_public_link),
    ("hides a second identity", |world, thief| {
        let node = world.let_in(thief)?;
        world.leave(node)
    }),
    ("hides an admin", |world, thief| {
        let node = world.appoint(thief)?;
        world.leave(node)
    }),
    ("leaves", |world, thief| world.leave(thief.node)),
    ("fills the log", World::fill_log),
    ("adds notes", World::add_notes),
    ("floods the log with rekeys", World::flood_rekeys),
    ("uploads junk", World::upload_junk),
    ("erases the mailbox", |world, thief| {
        let mailboxes = world.network.app(thief.node).mailboxes.clone();
        world.call(thief.node, async move { mailboxes.erase(true).await })
    }),
    ("fills the account's store", World::fill_account),
    ("states that a newer version is needed", World::require_newer_version),
];

impl World {
    fn join_as_thief(&mut self, thief: &mut Thief, invitation: Invitation) -> usize {
        let options = Options::join(invitation).secret(Secret::new(self.random.bytes()));
        let device = self.new_device(options);
        let node = self.add_node(device);
        thief.identities.push(node);
        self.network.wait(5 * SECOND);
        node
    }

    /// Makes a link, or passes on the one that the person has come by.
    fn let_in(&mut self, thief: &mut Thief) -> Flow<usize> {
        self.invite_thief(thief, InviteOptions::default())
    }

    fn make_public_link(&mut self, thief: &mut Thief) -> Flow {
        let options = InviteOptions {
            is_public: true,
            ..InviteOptions::default()
        };
        self.invite_thief(thief, options).map(drop)
    }

    fn invite_thief(&mut self, thief: &mut Thief, options: InviteOptions) -> Flow<usize> {
        let members = self.handle(thief.node).members();
        let text = self.call(thief.node, async move { members.invite(options).await })?;
        self.network.wait(3 * SECOND);
        Ok(self.join_as_thief(thief, Invitation::decode(&text).unwrap()))
    }

    fn appoint(&mut self, thief: &mut Thief) -> Flow<usize> {
        let node = self.let_in(thief)?;
        // The stolen device learns of the newcomer.
        self.reconnect();
        self.network.wait(3 * SECOND);
        let id = MemberId::of(&self.signer_of(node).keys.identity());
        let members = self.handle(thief.node).members();
        let appointed = async move { members.set_role(id, MemberRole::Admin, ChangeOptions::default()).await };
        self.call(thief.node, appointed)?;
        self.network.wait(3 * SECOND);
        Ok(node)
    }

    fn leave(&mut self, node: usize) -> Flow {
        let members = self.handle(node).members();
        self.call(node, async move { members.leave(LeaveOptions { discard: true }).await })
    }

    /// Appoints more admins than count, and offers more of the longest policies than each has room
    /// for.
    fn fill_log(&mut self, thief: &mut Thief) -> Flow {
        let signer = self.signer_of(thief.node);
        let invitation = self.invite(thief.node, MemberRole::Writer)?;
        let store = self.log_of(thief.node).store();
        let made_up = |_| Keys::of_member(&Secret::new(self.random.bytes()), invitation.store);
        let admins = Vec::from_iter((0..ADMINS_MAX + 4).map(made_up));
        let joins = Vec::from_iter(admins.iter().map(|keys| keys.join(Some(&invitation.ticket), store)));
        let appointments = joins.iter().map(|join| Statement::new(join.enrollment(), Value::Admin));
        let mut operations = self.policy(&signer.keys, thief, appointments);
        joins.iter().for_each(|join| operations.extend(join.bytes()));
        self.offer(thief.node, &operations);
        for keys in admins.iter().chain([&signer.keys]) {
            for _ in 0..3 {
                let made_up = OperationId(self.random.bytes()[..16].try_into().unwrap());
                let enrollment = |member: u128| Enrollment::new(made_up, OperationId(member.to_be_bytes()));
                let statements =
                    (1..POLICY_BYTES_MAX as u128 / 17).map(|member| Statement::new(enrollment(member), Value::Removed));
                self.offer(thief.node, &self.policy(keys, thief, statements));
            }
        }
        Ok(())
    }

    /// Gives a store as many notes as an account may have.
    fn add_notes(&mut self, thief: &mut Thief) -> Flow {
        let (log, keys) = (self.log_of(thief.node), self.signer_of(thief.node).keys);
        for _ in 0..2 {
            let mut edit = log.edit(keys.identity(), self.network.now / SECOND);
            (0..16).for_each(|_| edit.add_note(&self.random.bytes().repeat(370)));
            let policy = edit.finish(&[]).ok_or("full")?.sign(&keys.pair.signing, log.store());
            self.offer(thief.node, policy.bytes());
        }
        Ok(())
    }

    /// Lets a second identity replace its keys before each request of anybody.
    fn flood_rekeys(&mut self, thief: &mut Thief) -> Flow {
        let node = self.let_in(thief)?;
        // Its own software would answer each rekey with a request, and so never end.
        self.network.set_online(node, false);
        let (signer, store) = (self.signer_of(node), self.log_of(node).store());
        let mut generation = 1;
        self.network.adversary = Some(Box::new(move |_, relays, time| {
            generation += 1;
            let rekey = signer.keys.at(generation)?.rekey(false, &[], store)?;
            signer.offer(relays, time, rekey.bytes());
            None
        }));
        Ok(())
    }

    pub(super) fn require_newer_version(&mut self, thief: &mut Thief) -> Flow {
        let statement = Statement::new(Enrollment::default(), Value::NeedsNewerVersion);
        let policy = self.policy(&self.signer_of(thief.node).keys, thief, [statement].into_iter());
        self.offer(thief.node, &policy);
        Ok(())
    }

    fn upload_junk(&mut self, thief: &mut Thief) -> Flow {
        self.upload_packs(thief.node, thief.store);
        Ok(())
    }

    /// Writes a key of the account's store about the thief's store.
    pub(super) fn mark(&mut self, thief: &Thief, prefix: &str, value: &str) -> Flow {
        let slot = self.stores[thief.store].slot.ok_or("not listed")?;
        let write = put(&format!("{prefix}/{slot}"), value);
        self.call(thief.list, self.handle(thief.list).transact(vec![write]))
    }

    fn policy(&self, keys: &Keys, thief: &Thief, statements: impl Iterator<Item = Statement>) -> Vec<u8> {
        let mut table = Table::default();
        statements.for_each(|statement| table.insert(statement));
        let draft = Draft::new(keys.identity(), Body::Policy(table, Vec::new()));
        draft
            .sign(&keys.pair.signing, self.log_of(thief.node).store())
            .bytes()
            .into()
    }
}
