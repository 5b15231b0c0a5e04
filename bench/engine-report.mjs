/** Formats the results of one run of `engine.mjs` as Markdown: first the bars, then the details. */

/** The bytes of a key with its value, and how many bytes an event may take besides them. */
const PAYLOAD = { keyAndValue: 12 + 50, event: 16 };
const KINDS = ['insert', 'overwrite', 'delete', 'mixed'];

const whole = (number) => Math.round(number).toLocaleString('en');
const fine = (number) => number.toLocaleString('en', { maximumFractionDigits: 2 });
const time = (millis) => (millis < 1 ? `${rounded(millis * 1e3)} µs` : `${rounded(millis)} ms`);
const rounded = (number) => (Math.abs(number) < 10 ? fine(number) : whole(number));

/** Returns the report, and how many bars are missed. */
export function report({ machine, load, command, rates, memory, figures, others }) {
  const bars = [
    ...sessionBars(figures.sessions),
    ...otherBars(figures.sessions, others),
    ...rateBars(rates),
    ...storeBars(figures, memory),
  ];
  const short = bars.filter(({ holds }) => !holds).length;
  const sections = [
    heading(machine, load, command),
    section(
      'The bars',
      'The limits that the project has set itself, and the measured values.',
      ['bar', 'to reach', 'measured', ''],
      bars.map(({ what, toReach, measured, holds }) => [what, toReach, measured, holds ? 'holds' : '**falls short**']),
    ),
    sessionSection(figures.sessions),
    othersSection(figures, others),
    section(
      'Rates',
      'One thread; medians. Each put is a transaction of its own, including gossip, storage and acknowledgement.',
      ['what', 'time of all', 'a second'],
      rates.map(({ group, name, nanoseconds, count }) => [
        `${group}: ${name}`,
        time(nanoseconds / 1e6),
        count === undefined ? '' : whole((count * 1e9) / nanoseconds),
      ]),
    ),
    section(
      'Steps',
      'How long the engine blocks its thread at a time, in a store of a million keys. Each step counts with the shortest of three runs.',
      ['work', 'steps', 'longest, ms', 'at', 'all, ms'],
      figures.steps.map(({ work, steps, longestMillis, longest, totalMillis }) => [
        work,
        whole(steps),
        rounded(longestMillis),
        longest,
        whole(totalMillis),
      ]),
    ),
    memorySection(memory),
    authorsSection(figures.authors, memory.authors),
  ];
  return { text: `${sections.join('\n\n')}\n`, short };
}

function heading(machine, load, command) {
  return `# The cost of the engine

Keys have 12 bytes, values 50 random bytes. Numbers of bytes are exact and the same on every machine.
They include both directions, and the varint with the length that a link adds to each frame.
\`core/tests/formats/cost.rs\` checks them. Times are the processor time of one thread, which other
processes on the machine still slow down.

* machine: ${machine}; load ${fine(load)} at the start
* command: \`${command}\``;
}

function section(title, words, header, rows) {
  const line = (cells) => `| ${cells.join(' | ')} |`;
  const rule = header.map((cell, at) => (at === 0 || cell === '' ? '---' : '---:'));
  return [`## ${title}`, '', words, '', line(header), `|${rule.join('|')}|`, ...rows.map(line)].join('\n');
}

const atMost = (what, bar, measured, unit = '') => ({
  what,
  toReach: `≤ ${rounded(bar)}${unit}`,
  measured: `${rounded(measured)}${unit}`,
  holds: measured <= bar,
});

const atLeast = (what, bar, measured) => ({
  what,
  toReach: `≥ ${rounded(bar)}`,
  measured: rounded(measured),
  holds: measured >= bar,
});

function sessionBars(sessions) {
  const kept = sessions.filter(({ ring }) => ring === 'kept');
  const share = (kinds, bound) => {
    const shares = kept.filter(({ kind }) => kinds.includes(kind)).map((row) => row.bytes / bound(row.changes));
    return 100 * Math.max(...shares);
  };
  const put = (changes) => 1.1 * (PAYLOAD.keyAndValue + PAYLOAD.event) * changes + 400;
  const trips = Math.max(...kept.map(({ roundTrips }) => roundTrips));
  const equal = Math.max(...kept.filter(({ changes }) => changes === 0).map(({ bytes }) => bytes));
  return [
    atMost('inserts or overwrites, of 1.1 × 78 d + 400 bytes', 100, share(['insert', 'overwrite'], put), ' %'),
    atMost(
      'deletes, of 8 d + 400 bytes',
      100,
      share(['delete'], (changes) => 8 * changes + 400),
      ' %',
    ),
    atMost('any of them, round trips', 1, trips),
    atMost('equal stores, bytes', 400, equal),
  ];
}

/** Returns the sessions that were also measured with Yjs and Loro. */
function shared(sessions, { rows }) {
  const mixed = sessions.filter(({ kind, order, ring }) => `${kind} ${order} ${ring}` === 'mixed scattered kept');
  return mixed.flatMap(({ keys, changes, bytes }) => {
    const of = (name) => rows.find((row) => row.store === name && row.keys === keys && row.changes === changes);
    return of('yjs') ? [{ keys, changes, ours: bytes, yjs: of('yjs').bytes, loro: of('loro').bytes }] : [];
  });
}

function otherBars(sessions, others) {
  return shared(sessions, others).map(({ keys, changes, ours, yjs, loro }) =>
    atMost(
      `mixed, ${whole(changes)} of ${whole(keys)} keys, bytes of the better of Yjs and Loro`,
      Math.min(yjs, loro),
      ours,
    ),
  );
}

function rateBars(rates) {
  const rate = (group, name) => {
    const { count, nanoseconds } = rates.find((rate) => rate.group === group && rate.name === name);
    return (count * 1e9) / nanoseconds;
  };
  return [
    atLeast('puts of new keys a second, 100,000 keys', 1_000_000, rate('put', 'new')),
    atLeast('puts over keys a second, 100,000 keys', 1_000_000, rate('put', 'overwrite')),
    atLeast('gets a second, 100,000 keys', 3_000_000, rate('get', 'present')),
  ];
}

function storeBars({ steps, together, history }, memory) {
  const fresh = steps.find(({ work }) => work.startsWith('a fresh replica'));
  const longest = steps.reduce((longest, step) => (step.longestMillis > longest.longestMillis ? step : longest));
  return [
    atMost('a fresh replica takes in 1,000,000 keys, ms', 3_000, fresh.totalMillis),
    atMost('two that wrote the same 100,000 keys join, ms', 250, together.millis),
    atMost('index a key, of 1,000,000, bytes', 120, Math.max(memory.keys.index, memory.keys.takenInIndex)),
    // Round to whole bytes: the allocator's few large blocks cause differences of less than half a
    // byte.
    atMost('held a key when all are deleted, bytes', 0, Math.round(memory.keys.deleted)),
    atMost('worn store, of one written once, bytes', 1.05 * history.onceBytes, history.wornBytes),
    atMost(`longest step (${longest.work}), ms`, 8, longest.longestMillis),
  ];
}

function sessionSection(sessions) {
  const rows = new Map();
  for (const { keys, changes, order, kind, ring, bytes, roundTrips } of sessions) {
    const name = [whole(keys), whole(changes), changes === 0 ? '' : order];
    const row = rows.get(name.join()) ?? { name, cells: {} };
    rows.set(name.join(), row);
    // Missing data arrives within one round trip. Only higher numbers are shown.
    row.cells[`${kind} ${ring}`] = `${whole(bytes)}${roundTrips > 1 ? ` in ${roundTrips}` : ''}`;
  }
  const columns = ['kept', 'lost'].flatMap((ring) => KINDS.map((kind) => `${kind} ${ring}`));
  return section(
    'Sessions',
    `The bytes of a session after d changes at one of two equal replicas with n keys. Of ten *mixed*
changes, eight are overwrites, one is a delete and one is an insert. *Lost*: the changed replica
keeps no records of removals, although every change has removed an event. The missing data arrives
within one round trip, unless another number of round trips is given.`,
    ['n', 'd', '', ...KINDS, ...KINDS.map((kind) => `${kind}, lost`)],
    [...rows.values()].map(({ name, cells }) => [...name, ...columns.map((column) => cells[column] ?? '')]),
  );
}

function othersSection({ sessions, together }, others) {
  const { yjs, loro } = others.versions;
  const joined = (figures) => (figures ? `${whole(figures.bytes)} in ${time(figures.millis)}` : 'not within a minute');
  return section(
    'Compared with Yjs and Loro',
    `The same mixed changes, scattered over the keys, in bytes in both directions. Yjs ${yjs} uses a
top-level \`Y.Map\`, state vectors and the smaller of its two encodings. Loro ${loro} uses version
vectors and exports the updates since then. For both, the overhead of a transport is not included.
The engine runs as native code, Yjs as JavaScript, and Loro as wasm in Node.`,
    ['', 'GossipStore', 'Yjs', 'Loro'],
    [
      ...shared(sessions, others).map(({ keys, changes, ours, yjs, loro }) => [
        `${whole(changes)} changes of ${whole(keys)} keys`,
        ...[ours, yjs, loro].map(whole),
      ]),
      [
        `${whole(together.keys)} keys, written by both`,
        ...[together, others.together.yjs, others.together.loro].map(joined),
      ],
    ],
  );
}

function memorySection({ keys, ring }) {
  return section(
    'Memory',
    `Bytes requested from the allocator per key, in a store of ${whole(keys.count)} keys, besides the 62 bytes of key and value. The record of removals is not included.`,
    ['', 'bytes'],
    [
      ['a key that was written here', fine(keys.index)],
      ['a key that a session brought', fine(keys.takenInIndex)],
      ['held a key when all are deleted', fine(keys.deleted)],
      ['held more a key when as many more have come and gone', fine(keys.deletedAgain)],
      [`the record ring, full (${whole(ring.records)} records), in all`, whole(ring.bytes)],
    ],
  );
}

function authorsSection(sessions, memory) {
  const meeting = ({ bytes, millis }) => `${whole(bytes)} in ${time(millis)}`;
  return section(
    'Many authors',
    `100,000 keys by a number of authors, which two replicas know from gossip. Then sessions after ${sessions[0].changes} overwrites at one of them.`,
    ['authors', 'first meeting, bytes', 'later meeting, bytes', 'longest step, ms', 'memory an author, bytes'],
    sessions.map(({ authors, first, later }, at) => [
      whole(authors),
      meeting(first),
      meeting(later),
      rounded(Math.max(first.longestMillis, later.longestMillis)),
      whole(memory[at].bytes),
    ]),
  );
}
