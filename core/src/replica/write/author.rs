//! The author id under which this opening writes.

use crate::{
    id::{AuthorId, Dot},
    replica::{Replica, VersionVector},
};

impl Replica {
    /// Continues under the author id of an earlier opening, whose last event is `last`. Returns
    /// whether it does: it does not if this replica has written already, or if `last` is not the
    /// author's last event.
    ///
    /// That opening must be closed with all its writes durable, and no other opening may continue
    /// from it. This saves author ids, which stay in every version vector for ever, when a store
    /// moves between processes by agreement.
    pub fn resume_after(&mut self, last: Dot) -> bool {
        let can_resume =
            self.commands.author.is_none() && last.n > 0 && self.store.vector().get(&last.author) == last.n;
        if can_resume {
            self.commands.author = Some(last.author);
        }
        can_resume
    }

    /// Sets the author id, as the model check and a forger do. Reusing one violates the protocol.
    #[cfg(feature = "sim")]
    pub fn set_author(&mut self, author: AuthorId) {
        self.commands.author = Some(author);
    }

    /// Returns the author id of the next event.
    pub(super) fn next_author(&mut self) -> AuthorId {
        let draw = || self.random.author(self.config.member);
        self.commands
            .author
            .unwrap_or_else(|| *self.commands.unused_author.get_or_insert_with(draw))
    }

    /// Notes that an event exists. If it has this replica's author id but is unknown here, another
    /// replica writes under the same id, so this one switches to a new id.
    pub(in crate::replica) fn check_author_collision(&mut self, dot: &Dot) {
        if self.commands.author == Some(dot.author) && !self.store.vector().covers(dot) {
            self.commands.author = None;
        }
    }

    /// Switches to a new author id if another replica writes under this one. That happens after a
    /// browser profile was copied or a machine image was restored.
    pub(in crate::replica) fn check_vector_collision(&mut self, vector: &VersionVector) {
        if self
            .commands
            .author
            .is_some_and(|author| vector.get(&author) > self.store.vector().get(&author))
        {
            self.commands.author = None;
        }
    }
}
