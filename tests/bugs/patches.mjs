// Deliberate bugs, one for each main promise. The soak applies each to a copy of the sources, and
// its simulation must fail. A bug that passes shows a gap in the schedules or in the oracle.

const CORE = (name, seeds) => ({ program: 'simulation', name, seeds });
const PRODUCT = (name, seeds) => ({ program: 'product', name, seeds });

const REPLICATION = CORE('schedules::every_schedule_satisfies_the_oracle', 5_000);
const PROMISES = PRODUCT('every_schedule_keeps_the_promises', 300);
const MEMBERS = PRODUCT('members::no_schedule_violates_a_promise_to_members', 300);

/** In each `file`, `to` replaces the only occurrence of `from`. */
export const PATCHES = [
  {
    promise: 'an event is applied only after its causes',
    file: 'core/src/replica/receive/gossip.rs',
    from: 'if !is_ready(&txn, applied) {',
    to: 'if !is_ready(&txn, applied) && false {',
    test: REPLICATION,
  },
  {
    promise: 'a write replaces only values that its caller could read',
    file: 'core/src/replica/write/write_batch/key_write.rs',
    from: 'has_read(entry) || writer.owns(entry)',
    to: 'has_read(entry) || writer.could_see(&entry.dot)',
    test: REPLICATION,
  },
  {
    promise: 'a request that is repeated after a crash is executed once',
    file: 'core/src/replica/storage/opener.rs',
    from: 'replica.store.idempotency_log = idempotency_log;',
    to: 'drop(idempotency_log);',
    test: REPLICATION,
  },
  {
    promise: 'concurrent inserts of a row keep all their fields',
    file: 'core/src/rows/fields.rs',
    from: 'initial_values(heads),',
    to: 'initial_values(&heads[..heads.len().min(1)]),',
    test: CORE('rows::every_schedule_shows_what_its_calls_wrote', 2_000),
  },
  {
    promise: 'one wrong clock deletes nothing early',
    file: 'core/src/replica/upkeep/expiry.rs',
    from: 'let time = self.upkeep.expiry.earlier(now);\n        let can_write',
    to: 'let time = now;\n        let can_write',
    test: CORE('expiry::no_schedule_deletes_early_or_keeps_what_has_expired', 2_000),
  },
  {
    promise: 'a device evicts only files that a mailbox has',
    file: 'core/src/files/catalog.rs',
    from: 'bytes > bytes_max && self.is_confirmed(&id, now),',
    to: 'bytes > bytes_max || self.is_confirmed(&id, now) && false,',
    test: PROMISES,
  },
  {
    promise: 'a mailbox that is saved has the files',
    file: 'net/src/file_state/copies.rs',
    from: 'if store.files().next().is_none() {',
    to: 'if true || store.files().next().is_none() {',
    test: PROMISES,
  },
  {
    promise: 'an interrupted transfer resumes',
    file: 'net/src/file_state/stage.rs',
    from: 'self.reader.as_ref()?;\n        let stage',
    to: 'self.reader.as_ref().filter(|_| false)?;\n        let stage',
    test: PRODUCT('transfers::an_interruption_repeats_at_most_a_megabyte_or_two_seconds', 40),
  },
  {
    promise: 'only signed operations change the members',
    file: 'protocol/src/members/log.rs',
    from: '|| operation.verify(self.store);',
    to: '|| true;',
    test: MEMBERS,
  },
  {
    promise: 'a reader cannot write',
    file: 'core/src/roster/envelope.rs',
    from: 'let may_write = signer.role >= Some(Role::Writer);',
    to: 'let may_write = signer.role >= Some(Role::Reader);',
    test: MEMBERS,
  },
  {
    promise: 'a removed member reads nothing new',
    file: 'core/src/mailbox/packs/rotation.rs',
    from: '&& listed.log == log.rights_digest()',
    to: '&& (listed.log == log.rights_digest() || log.table().statements().iter().any(|it| log.table().removes(it.enrollment)))',
    test: MEMBERS,
  },
  {
    promise: 'a lock-out ends the stolen keys',
    file: 'protocol/src/members/evaluation.rs',
    from: '|policy: &Operation| policy.signer == admin.keys.signing;',
    to: '|_: &Operation| true;',
    test: PRODUCT('accounts::the_stories_keep_the_promises', 10),
  },
];
