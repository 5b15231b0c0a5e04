/** The rows of `results.json` that `docs/performance.md` and the README show. */

/** A row by its suite and its `what`, and a label that is clear without the suite's description. */
export type Highlight = readonly [suite: string, what: string, label: string];

const IMPORT: Highlight = ['peers', 'the import', 'import 20,000 rows'];
const SECOND_DEVICE: Highlight = ['peers', 'a second device', 'sync 20,000 rows to a new device'];
const NEW_QUERY: Highlight = ['peers', 'the first use of a new query', 'first use of a query, 20,000 rows'];
const EDIT: Highlight = ['rows', 'one edit until it is shown', 'show an edit, 100,000 rows'];

/** The figures of the README. */
export const HEADLINES: readonly Highlight[] = [IMPORT, SECOND_DEVICE, EDIT, NEW_QUERY];

/** The tables of `docs/performance.md`, by their headings. */
export const HIGHLIGHTS: Readonly<Record<string, readonly Highlight[]>> = {
  'Beside other encrypted stores that sync': [
    IMPORT,
    SECOND_DEVICE,
    ['peers', 'an edit', 'store an edit, 20,000 rows'],
    ['peers', 'a return visit', 'a return visit, 20,000 rows'],
    NEW_QUERY,
  ],
  'Starting a page': [
    ['visit', 'from the link to the first rows', 'a first visit on a slow phone, 200 rows'],
    ['return', '200 rows', 'a return visit on a slow phone, 200 rows'],
    ['return', '20,000 rows', 'a return visit on a slow phone, 20,000 rows'],
    ['rows', 'open to first rows, a known query', 'open to a query of the last visit, 100,000 rows'],
    ['rows', 'open to first rows, a new query', 'open to a new query, 100,000 rows'],
  ],
  Writing: [
    EDIT,
    ['rows', 'import', 'import 100,000 rows'],
    ['durable', 'single writes, each awaited', 'durable writes, each awaited'],
    ['durable', 'single writes, 64 in flight', 'durable writes, 64 in flight'],
    ['api', '`setMany`, batches of 1,000', 'writes in memory, in batches of 1,000'],
    ['text', 'a keystroke in a text of 100 KB', 'a keystroke in 100 KB of text, which only GossipStore stores'],
  ],
  Syncing: [
    ['sync', '300,000 rows: first rows', 'the first rows of 300,000 on a new device'],
    ['sync', '100,000 rows: downloaded', 'download 100,000 rows'],
    ['engine', 'session after 1,000 changes of 100,000 keys', 'catch up with 1,000 changes of 100,000 keys'],
    ['direct', 'latency in memory', 'latency between two tabs on one machine, in memory'],
    ['networks', 'from `join` to the first data', 'from joining to the first data, between two homes'],
    ['networks', 'silence after a router was away for 5 s, direct', 'resume after a router was away for 5 s'],
    ['transfers', '20 MB from a mailbox', '20 MB from a relay, at 6 MB/s and 100 ms'],
  ],
  Memory: [
    ['rows', 'memory of JavaScript', 'JavaScript, 100,000 rows'],
    ['rows', 'memory of wasm', 'wasm, 100,000 rows'],
  ],
};
