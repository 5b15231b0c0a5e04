/**
 * Writes `docs/performance.md` and its charts from the results of the other benchmarks: `npm run
 * bench -- performance`. It measures nothing, so run it after a benchmark with `--write`.
 */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../scripts/paths.mjs';

const CHARTS = join(ROOT, 'docs', 'performance');
const DURABLE = { page: 'docs/durable.md', bench: 'durable' };
const ENGINE = { page: 'core/benches/RESULTS.md', bench: 'engine' };

/**
 * The charts. `section` is the heading of the table in the page of results. A table has a row for
 * each library and `column` selects the value, or it has a column for each library and `row`
 * selects the line.
 */
const COMPARISONS = [
  {
    page: 'docs/first-visit.md',
    bench: 'visit',
    name: 'download',
    title: 'The download of a first visit, with network and storage',
    unit: 'KB',
    section: 'Results',
    column: 1,
  },
  {
    ...DURABLE,
    name: 'opening',
    title: 'Open a page with 100,000 stored entries, until the first read',
    unit: 'ms',
    section: 'From opening the page to the first read',
    column: 1,
  },
  {
    ...DURABLE,
    name: 'writing',
    title: 'Durable writes, 64 at a time',
    unit: 'keys a second',
    isMoreBetter: true,
    section: 'Single writes',
    column: 5,
  },
  {
    ...DURABLE,
    name: 'filling',
    title: 'Store 100,000 entries at once',
    unit: 'keys a second',
    isMoreBetter: true,
    section: 'All entries at once',
    column: 2,
  },
  {
    ...DURABLE,
    name: 'batches',
    title: 'Store 100,000 entries in batches of 1,000',
    unit: 'keys a second',
    isMoreBetter: true,
    section: 'In batches, and reading all',
    column: 1,
  },
  {
    ...DURABLE,
    name: 'disk',
    title: '100,000 entries in the database, after each was overwritten 10 times',
    unit: 'MB',
    section: 'On disk',
    column: 4,
  },
  {
    ...ENGINE,
    name: 'session',
    title: 'Catch up with 1,000 changes of 100,000 keys',
    unit: 'bytes',
    section: 'Compared with Yjs and Loro',
    row: '1,000 changes of 100,000 keys',
  },
  {
    ...ENGINE,
    name: 'small-session',
    title: 'Catch up with 10 changes of 100,000 keys',
    unit: 'bytes',
    section: 'Compared with Yjs and Loro',
    row: '10 changes of 100,000 keys',
  },
];

const text = [
  '# Performance',
  '',
  'Each chart compares GossipStore with other libraries in one run on one machine, also where it is',
  'slower. The pages of results have the machine, the versions, all figures and the bars that the',
  'project has set itself. `npm run bench -- performance` makes this page from them.',
];
mkdirSync(CHARTS, { recursive: true });
for (const comparison of COMPARISONS) {
  const { name, title, unit, isMoreBetter, page, bench } = comparison;
  const bars = barsOf(comparison);
  writeFileSync(join(CHARTS, `${name}.svg`), chart(title, bars));
  const alt = bars.map(([label, value]) => `${label} ${value.toLocaleString('en')}`).join(', ');
  text.push(
    ...['', `## ${title}`, ''],
    `In ${unit}; ${isMoreBetter ? 'more' : 'less'} is better. [Results](../${page}), \`npm run bench -- ${bench}\`.`,
    ...['', `![${alt}](performance/${name}.svg)`],
  );
}
text.push(
  ...['', '## More results', '', '| page | about |', '|---|---|'],
  '| [The first visit](first-visit.md) | over a slow line, from navigation to the first read |',
  '| [The size of the download](download.md) | what each setting of the build saves, and what it costs |',
  '| [A new member](members.md) | 100,000 entries from one tab to another |',
  '| [Direct connections](direct.md) | from opening a page to a direct connection, latency, 50 MB |',
  '| [Real networks](networks.md) | routers, lossy lines, changing addresses, large groups |',
  '| [Tabs](tabs.md) | another tab takes over when the leading one closes or crashes |',
  '| [The engine](../core/benches/RESULTS.md) | sessions, memory, rates and the longest steps |',
  '| [The API](../bench/api.md) | single writes, batches and views beside `Y.Map`; 5,000 cards in React |',
  '| [`LRUCache`](../bench/lru.md) | beside four other caches, in Node and Chromium |',
  '',
);
writeFileSync(join(ROOT, 'docs', 'performance.md'), text.join('\n'));
console.log('wrote docs/performance.md');

/** Returns the label and value of each library. */
function barsOf({ page, section, column, row }) {
  const [header, ...rows] = tableIn(readFileSync(join(ROOT, page), 'utf8'), section);
  const line = row && rows.find(([label]) => label === row);
  const cells = line
    ? header.map((label, at) => [label, line[at]]).slice(1)
    : rows.map((cells) => [cells[0], cells[column]]);
  const bars = cells.map(([label, value]) => [
    label === 'this store' ? 'GossipStore' : label,
    Number(value?.replaceAll(',', '')),
  ]);
  const known = bars.filter(([, value]) => !Number.isNaN(value));
  if (known.length < 2) throw new Error(`${page} has no comparison under '${section}'`);
  return known;
}

/** Returns the cells of the first table under a heading. */
function tableIn(markdown, section) {
  const after = markdown.split(`## ${section}\n`)[1] ?? '';
  const table = /(?:^\|.*\n)+/m.exec(after.split('\n## ')[0]);
  const lines = (table?.[0] ?? '').trim().split('\n');
  const rows = lines.map((line) =>
    line
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.trim()),
  );
  return rows.filter((_, at) => at !== 1);
}

/** Draws a horizontal bar for each library. The colours are legible on light and dark pages. */
function chart(title, bars) {
  const [left, width, height] = [240, 380, 26];
  const most = Math.max(...bars.map(([, value]) => value));
  const drawn = bars.map(([label, value], at) => {
    const y = at * height;
    const length = Math.max(1, Math.round((value / most) * width));
    return [
      `<text x="${left - 8}" y="${y + 17}" text-anchor="end">${label}</text>`,
      `<rect x="${left}" y="${y + 4}" width="${length}" height="${height - 8}" fill="${at === 0 ? '#2f81f7' : '#8b949e'}"/>`,
      `<text x="${left + length + 6}" y="${y + 17}">${value.toLocaleString('en')}</text>`,
    ].join('\n');
  });
  const size = `width="${left + width + 80}" height="${bars.length * height}"`;
  const style = 'font-family="system-ui, sans-serif" font-size="13" fill="#808080"';
  return `<svg xmlns="http://www.w3.org/2000/svg" ${size} ${style}>\n<title>${title}</title>\n${drawn.join('\n')}\n</svg>\n`;
}
