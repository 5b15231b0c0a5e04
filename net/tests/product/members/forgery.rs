//! The operations that modified software signs with the keys of a member.

use std::sync::Arc;

use gossipstore_core::mailbox::{Action, LogOffer};
use gossipstore_core::membership::{
    Body, Draft, Keys, LoggedInvitation, Operation, OperationId, Role, Row, Seat, Table, Terms, Value,
};

use super::{Checked, World, wishes::Call};

/// So many made-up rows make a purge trim them.
const PADDING_ROWS: u128 = 300;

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
    /// Signs a leave, or a sheet with any rows at any past time.
    pub(super) fn forge(&mut self, keys: &Keys) -> Arc<Operation> {
        let me = keys.identity();
        let seats = Vec::from_iter(
            self.oracle
                .all()
                .iter()
                .filter(|join| join.join().is_some())
                .map(|join| join.seat()),
        );
        if let Some(own) = seats
            .iter()
            .find(|seat| seat.member == me)
            .filter(|_| self.random.chance(8))
        {
            return Draft::new(me, Body::Leave(own.invitation)).sign(&keys.pair.signing, self.store());
        }
        let mut table = Table::default();
        for _ in 0..=self.random.below(2) {
            let seat = self.any(&seats).unwrap();
            table.insert(match self.random.pick(&VALUES) {
                value @ (Value::Closed | Value::Banned) => Row::new(Seat::of_invitation(seat.invitation), value),
                value @ (Value::Removed | Value::NeverAdmin) => Row::new(seat, value),
                value => Row {
                    time: self.seconds() - self.random.below(30) as u64,
                    ..Row::new(seat, value)
                },
            });
        }
        if self.random.chance(30) {
            self.forge_invitation(keys, &mut table);
        }
        if self.random.chance(25) {
            pad(&mut table);
        }
        Draft::new(me, Body::Sheet(table, vec![self.pack_id().0])).sign(&keys.pair.signing, self.store())
    }

    /// Lets an admin hide the removal of all others among made-up rows. Then the owner purges it.
    pub(super) fn purge_a_flood(&mut self) -> Checked {
        let log = self.relays[0].log();
        let admin = self
            .devices
            .iter()
            .find(|device| device.role() == Some(Role::Admin) && device.identity() != log.owner());
        let Some(keys) = admin.map(|admin| admin.keys()) else {
            return Ok(());
        };
        let mut table = Table::default();
        let below = log.members().iter().filter(|member| member.granted < Role::Admin);
        below
            .flat_map(|member| member.seats())
            .for_each(|seat| table.insert(Row::new(seat, Value::Removed)));
        pad(&mut table);
        let sheet = Draft::new(keys.identity(), Body::Sheet(table, Vec::new())).sign(&keys.pair.signing, self.store());
        self.oracle.add(&sheet);
        self.may_lose_writes = true;
        (0..self.devices.len()).try_for_each(|at| self.cut(at))?;
        let offer = LogOffer {
            ids: Vec::new(),
            operations: sheet.bytes(),
        };
        self.request(0, &keys, Action::List(None, Some(offer)));
        self.ask(self.owner(), Call::Purge(vec![keys.identity()]))
    }

    fn forge_invitation(&mut self, keys: &Keys, table: &mut Table) {
        let terms = Terms {
            role: Role::Writer,
            uses: 9,
            expires: u64::MAX,
        };
        let nonce = self.pack_id().0;
        let ticket = keys.ticket(nonce, terms);
        table.insert(Row::open(&LoggedInvitation::new(
            keys.identity(),
            nonce,
            terms,
            ticket.keys().public,
        )));
        table.insert(Row::new(
            Seat::new(ticket.id(), keys.credential().key.id()),
            Value::Door,
        ));
        self.oracle.terms.insert(ticket.id(), terms);
        self.adversary.tickets.push(ticket);
    }
}

pub(super) fn is_made_up(seat: &Seat) -> bool {
    seat.invitation.0 == [0xff; 16]
}

fn pad(table: &mut Table) {
    let made_up = |number: u128| Seat::new(OperationId([0xff; 16]), OperationId(number.to_be_bytes()));
    (1..PADDING_ROWS).for_each(|number| table.insert(Row::new(made_up(number), Value::Removed)));
}
