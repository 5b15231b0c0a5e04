//! Counts of the events in runs. A simulation in which an event never occurs proves nothing
//! about it.

use core::fmt;

/// Defines each count once, as a field and as an item of the list that is added up, printed and
/// asserted on.
macro_rules! counts {
    ($($(#[$doc:meta])* $name:ident),* $(,)?) => {
        /// How often each thing happened.
        #[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
        pub struct Stats {
            $($(#[$doc])* pub $name: u64,)*
        }

        impl Stats {
            /// Adds the counts of another run.
            pub fn add(&mut self, other: &Self) {
                $(self.$name += other.$name;)*
            }

            /// Returns the counts with their names.
            pub fn counts(&self) -> impl Iterator<Item = (&'static str, u64)> {
                [$((stringify!($name), self.$name)),*].into_iter()
            }
        }
    };
}

counts! {
    /// Events made.
    events,
    /// Transactions with several events.
    transactions,
    /// Deletes that made an event.
    deletes,
    /// Requested writes of rows.
    row_writes,
    /// Undos that had to put back known values.
    undos,
    /// Deletes of expired entries that replicas made on their own.
    expiries,
    /// Commands that arrived during other work, such as a merge.
    commands_delayed,
    /// Requested additions to a counter.
    additions,
    /// Additions that were refused, because the key held a plain value.
    additions_refused,
    /// Additions to a counter with subtotals of several authors.
    additions_shared,
    /// Commands sent as requests, which are retried if the replica crashes before it answers.
    requests,
    /// Requests that were retried.
    requests_retried,
    /// Retried requests that had been executed already.
    requests_deduplicated,
    /// Writes with a context that was read earlier.
    stale_contexts,
    /// Values too large to travel inside their event.
    large_values,
    /// Reads of a key with siblings.
    siblings,
    /// Siblings that a put without a context kept, because plain reads had never shown them to its
    /// writer.
    siblings_kept,
    /// Merge events that dropped siblings of a key with too many.
    siblings_dropped,
    /// Writes by isolated replicas while a hostile member made false claims about them.
    isolated_writes,
    /// Changes of presence by tabs.
    presences,
    /// Sessions opened.
    sessions,
    /// Sessions that completed and became visible.
    sessions_ended,
    /// Sessions interrupted by a cut link.
    sessions_cut,
    /// Sessions that timed out because nothing arrived.
    sessions_timed_out,
    /// LEAVES frames, sent in sessions that could not describe every event.
    leaves,
    /// Descents through the live dots, used where LEAVES would be long.
    descents,
    /// Version vectors that a HELLO omitted and a descent found.
    vector_descents,
    /// HAVE frames, with which a session resumes from the stage of an interrupted one.
    resumptions,
    /// BODY frames.
    bodies,
    /// Sessions that took only a part of the values.
    sessions_deferring,
    /// Deferred values that a reader waited for.
    values_awaited,
    /// Evicted values that were read from the disk for a session.
    values_loaded,
    /// Values of live entries that a disk failed to return.
    values_lost,
    /// Gossip messages lost.
    gossip_lost,
    /// Gossip messages delivered twice.
    gossip_duplicated,
    /// Frames of an earlier link that were delivered on a later one.
    late_frames,
    /// Gossip messages delivered long after they were sent.
    late_gossip,
    /// Links cut.
    cuts,
    /// Links cut with only one end notified.
    cuts_unnoticed,
    /// Directions closed.
    directions_blocked,
    /// Partitions of the network.
    partitions,
    /// Crashes that lost unflushed writes.
    crashes_with_loss,
    /// Crashes after which the disk has a transaction whose completion was never reported.
    crashes_torn,
    /// Crashes with no write outstanding.
    crashes_clean,
    /// Stores handed over to another process.
    handovers,
    /// Disks taken over from a process that was still writing.
    takeovers,
    /// Writes of such a process that fencing refused.
    writes_refused,
    /// Old disk images restored.
    restores,
    /// Profiles copied.
    clones,
    /// Replicas that were frozen while the others synchronised.
    frozen_replicas,
    /// Clock jumps.
    clock_jumps,
    /// Runs with a hostile member that tells lies the engine withstands.
    liars,
    /// Runs with a hostile member that sends anything.
    forgers,
    /// Runs with a member that sends each replica a different event under one dot.
    equivocators,
    /// Runs with a member that claims to hold events that were never made.
    claimants,
    /// Frames and messages that a hostile member forged.
    hostile_frames,
    /// Events by a hostile member that an honest replica shows.
    hostile_accepted,
    /// Frames and messages of a hostile member that were refused.
    hostile_refused,
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (name, count)) in self.counts().enumerate() {
            let separator = if at == 0 { "" } else { ", " };
            write!(f, "{separator}{count} {}", Words(name))?;
        }
        Ok(())
    }
}

/// Prints an identifier as words.
struct Words(&'static str);

impl fmt::Display for Words {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut words = self.0.split('_');
        words.next().map_or(Ok(()), |word| f.write_str(word))?;
        words.try_for_each(|word| write!(f, " {word}"))
    }
}
