//! The operations that modified software signs with the keys of a member.

use std::sync::Arc;

use gossipstore_core::mailbox::{Action, ListQuery, LogOffer};
use gossipstore_core::membership::{
    Body, Column, Draft, Enrollment, Identity, Keys, LoggedInvitation, Operation, OperationId, Role, Statement, Table,
    Terms, Ticket, Value,
};

use super::{Checked, World, calls::Call, check};

/// So many made-up statements make a purge trim them.
const PADDING_STATEMENTS: u128 = 300;

const VALUES: [Value; 9] = [
    Value::Closed,
    Value::Banned,
    Value::Writer,
    Value::Reader,
    Value::Removed,
    Value::Removed,
    Value::Admin,
    Value::NoAdmin,
    Value::NeverAdmin,
];

impl World {
    /// Signs a leave, or a policy with any statements at any past time.
    pub(super) fn forge(&mut self, keys: &Keys) -> Arc<Operation> {
        let me = keys.identity();
        let enrollments = Vec::from_iter(
            self.oracle
                .all()
                .iter()
                .filter(|join| join.join().is_some())
                .map(|join| join.enrollment()),
        );
        if let Some(own) = enrollments
            .iter()
            .find(|enrollment| enrollment.member == me)
            .filter(|_| self.random.chance(8))
        {
            return Draft::new(me, Body::Leave(own.invitation)).sign(&keys.pair.signing, self.store());
        }
        let mut table = self.empty_policy(me);
        for _ in 0..=self.random.below(2) {
            let enrollment = self.any(&enrollments).unwrap();
            table.insert(match self.random.pick(&VALUES) {
                value @ (Value::Closed | Value::Banned) => {
                    Statement::new(Enrollment::of_invitation(enrollment.invitation), value)
                }
                value @ (Value::Removed | Value::NeverAdmin) => Statement::new(enrollment, value),
                value => Statement {
                    time: self.seconds() - self.random.below(30) as u64,
                    ..Statement::new(enrollment, value)
                },
            });
        }
        if self.random.chance(30) {
            self.forge_invitation(keys, &mut table);
        }
        if self.random.chance(25) {
            pad(&mut table);
        }
        Draft::new(me, Body::Policy(table, vec![self.pack_id().0])).sign(&keys.pair.signing, self.store())
    }

    /// Lets the owner dismiss an admin and appoint it again. Then its last policy arrives.
    pub(super) fn appoint_again(&mut self) -> Checked {
        let owner = self.owner();
        let log = self.devices[owner].log();
        let is_admin = |keys: &Keys| log.role(&keys.identity()) == Some(Role::Admin) && keys.identity() != log.owner();
        let Some(keys) = self.devices.iter().map(|device| device.keys()).find(is_admin) else {
            return Ok(());
        };
        let below = log.members().iter().filter(|member| member.granted < Role::Admin);
        let mut edit = log.edit(keys.identity(), self.seconds());
        edit.remove(&Vec::from_iter(below.map(|member| member.identity)), false);
        let late = edit.finish(&[]).unwrap().sign(&keys.pair.signing, self.store());
        if log
            .enrollments_of(&keys.identity())
            .iter()
            .all(|enrollment| log.table().removes(*enrollment))
        {
            // A dismissal would remove it, and is refused.
            return Ok(());
        }
        self.ask(owner, Call::SetRole(keys.identity(), Role::Writer))?;
        self.ask(owner, Call::SetRole(keys.identity(), Role::Admin))?;
        self.check_no_effect(owner, late, "an appointment revives a void policy")
    }

    /// Lets the owner hand over with an appointment for a join that it holds back. The successor
    /// removes it, and then that join arrives.
    pub(super) fn hide_an_enrollment(&mut self) -> Checked {
        let owner = self.owner();
        let keys = self.devices[owner].keys();
        let log = self.devices[owner].log();
        let is_successor = |at: &usize| {
            self.devices[*at].identity() != log.owner() && log.role(&self.devices[*at].identity()).is_some()
        };
        let Some(successor) = (0..self.devices.len()).find(is_successor) else {
            return Ok(());
        };
        let hidden = keys.join(
            Some(&Ticket::new(Role::Writer, false, log.owner(), [0; 16])),
            self.store(),
        );
        let mut table = self.empty_policy(log.owner());
        table.insert(Statement::new(
            hidden.enrollment(),
            self.random.pick(&[Value::Reader, Value::Writer, Value::Admin]),
        ));
        self.plant(&keys, table);
        self.ask(owner, Call::HandOver(self.devices[successor].identity()))?;
        self.ask(successor, Call::Remove(vec![keys.identity()]))?;
        self.check_no_effect(successor, hidden, "a former owner returns by a hidden enrollment")
    }

    /// Lets an admin hide the removal of all others among made-up statements. Then the owner purges
    /// it.
    pub(super) fn purge_a_flood(&mut self) -> Checked {
        let log = self.relays[0].log();
        let admin = self
            .devices
            .iter()
            .find(|device| device.role() == Some(Role::Admin) && device.identity() != log.owner());
        let Some(keys) = admin.map(|admin| admin.keys()) else {
            return Ok(());
        };
        let mut table = self.empty_policy(keys.identity());
        let below = log.members().iter().filter(|member| member.granted < Role::Admin);
        below
            .flat_map(|member| member.enrollments())
            .for_each(|enrollment| table.insert(Statement::new(enrollment, Value::Removed)));
        pad(&mut table);
        self.may_lose_writes = true;
        (0..self.devices.len()).try_for_each(|at| self.cut(at))?;
        self.plant(&keys, table);
        self.ask(self.owner(), Call::Purge(vec![keys.identity()]))
    }

    /// Gives the first relay a policy.
    fn plant(&mut self, keys: &Keys, table: Table) {
        let policy =
            Draft::new(keys.identity(), Body::Policy(table, Vec::new())).sign(&keys.pair.signing, self.store());
        self.oracle.add(&policy);
        let offer = LogOffer {
            ids: Vec::new(),
            operations: policy.bytes(),
        };
        self.request(0, keys, Action::List(ListQuery::default(), Some(offer)));
    }

    fn check_no_effect(&self, at: usize, late: Arc<Operation>, violation: &str) -> Checked {
        let log = self.devices[at].log();
        let merged = log.merge(&[late]).unwrap();
        check(merged.is_none_or(|merged| merged.members() == log.members()), violation)
    }

    /// Returns the statements that make a policy count for an admin that was appointed again.
    fn empty_policy(&self, admin: Identity) -> Table {
        let mut table = Table::default();
        let all = self.oracle.all();
        let terms = all
            .iter()
            .filter_map(|policy| policy.table().get(Enrollment::uninvited(admin), Column::Tenure));
        terms.for_each(|tenure| table.insert(tenure.clone()));
        table
    }

    fn forge_invitation(&mut self, keys: &Keys, table: &mut Table) {
        let terms = Terms {
            role: Role::Writer,
            uses: 9,
            expires: u64::MAX,
        };
        let nonce = self.pack_id().0;
        let ticket = keys.ticket(nonce, terms);
        table.insert(Statement::open(&LoggedInvitation::new(
            keys.identity(),
            nonce,
            terms,
            ticket.keys().public,
        )));
        table.insert(Statement::new(
            Enrollment::new(ticket.id(), keys.credential().key.id()),
            Value::Witness,
        ));
        self.oracle.terms.insert(ticket.id(), terms);
        self.adversary.tickets.push(ticket);
    }
}

pub(super) fn is_made_up(enrollment: &Enrollment) -> bool {
    enrollment.invitation.0 == [0xff; 16]
}

fn pad(table: &mut Table) {
    let made_up = |number: u128| Enrollment::new(OperationId([0xff; 16]), OperationId(number.to_be_bytes()));
    (1..PADDING_STATEMENTS).for_each(|number| table.insert(Statement::new(made_up(number), Value::Removed)));
}
