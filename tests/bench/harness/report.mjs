/** Formats results for the terminal, for `results.json` and for the docs. */

import { HEADLINES, HIGHLIGHTS } from '../highlights.ts';
import { packagesOf, RIVALS } from '../rivals.mjs';
import { NOISE_MARGIN, OURS } from './rows.mjs';

const NOTICE = '<!-- Generated from tests/bench/results.json by `npm run bench -- --write`. Do not edit. -->';

const INTRODUCTION = `# All benchmarks

${NOTICE}

GossipStore beside other libraries, also where it is slower. The values of a row come from one run on
one machine, in which the contenders take turns. They are medians unless the row says otherwise.
↓ means that lower is better, ↑ that higher is better. The best value of a row is bold.

\`npm run bench -- <suite>\` measures a section again, and fails if a row breaks its guard against
regression. *Exact*: the value is no worse than on this page. *The name of a rival*: the ratio to that
rival is at most ${NOISE_MARGIN} times worse than the best recorded one. *A number*: a fixed limit. *A number with a factor*: the
limit on the reference machine, which is lowered by that factor on a faster one.
\`--write\` records the run. It refuses one that breaks or loosens a guard, unless you add \`--force\`. Give the reason in the commit.`;

const SUMMARY_INTRODUCTION = `# Speed

${NOTICE}

GossipStore beside other libraries, also where it is slower. The values of a row come from one run, and the best is bold.
[All benchmarks](internals/benchmarks.md) has more rows, the methods and the rivals' versions. See also [the size of the download](choose.md#the-size-of-the-download).`;

/** The table of the README, between its two comments. */
const HEADLINES_TABLE = /(?<=<!-- bench -->\n).*(?=<!-- \/bench -->)/s;

/** Formats the page of all results. */
export function formatPage(suites, results) {
  const rivals = Object.entries(RIVALS).map(([name, { usage }]) => [name, packagesOf(name).join(', '), usage]);
  const sections = [...suites].flatMap(([name, { title, description }]) => [
    `## ${title}`,
    `\`npm run bench -- ${name}\`. ${description}`,
    results[name] ? formatResult(results[name]) : 'No run is recorded.',
  ]);
  return `${[INTRODUCTION, formatTable(['rival', 'packages', 'usage'], rivals), ...sections].join('\n\n')}\n`;
}

/** Formats the page of the highlights, with the command and the machine of each. */
export function formatSummary(suites, results) {
  const sections = Object.entries(HIGHLIGHTS).flatMap(([heading, highlights]) => {
    const lines = highlights.map((highlight) => [...highlightCells(highlight, results), `\`${highlight[0]}\``]);
    return [`## ${heading}`, formatTable(['', OURS, 'others', 'suite'], lines)];
  });
  const names = new Set(Object.values(HIGHLIGHTS).flatMap((highlights) => highlights.map(([suite]) => suite)));
  const runs = [...names].map((name) => {
    const { date, machine, versions } = results[name];
    const anchor = suites
      .get(name)
      .title.toLowerCase()
      .replace(/[^\w ]/g, '')
      .replaceAll(' ', '-');
    const runtimes = versions
      .filter((version) => !version.includes('@'))
      .map((version) => version.replace(/ \(.*/, ''));
    return [`[\`${name}\`](internals/benchmarks.md#${anchor})`, date, [machine, ...runtimes].join(' · ')];
  });
  const table = formatTable(['suite', 'date', 'machine'], runs);
  const closing = ['## Commands and machines', '`npm run bench -- <suite>` measures a suite again.', table];
  return `${[SUMMARY_INTRODUCTION, ...sections, ...closing].join('\n\n')}\n`;
}

/** Returns the README with these results in its table of figures. */
export function withHeadlines(readme, results) {
  if (!HEADLINES_TABLE.test(readme)) throw new Error('README.md lacks <!-- bench --> or <!-- /bench -->');
  const lines = HEADLINES.map((highlight) => highlightCells(highlight, results));
  return readme.replace(HEADLINES_TABLE, `\n${formatTable(['', OURS, 'others'], lines)}\n\n`);
}

/** Formats the result of a suite as Markdown: the rows with rivals, the others, and the machine. */
export function formatResult({ machine, date, versions, rows }) {
  const hasRivals = (row) => rivalsIn([row]).length > 0;
  const tables = [rows.filter(hasRivals), rows.filter((row) => !hasRivals(row))].filter(({ length }) => length > 0);
  return [...tables.map(formatRows), [date, machine, ...versions].join(' · ')].join('\n\n');
}

/** Formats all results as JSON with one line for each row, so that a diff is readable. */
export function formatJson(results) {
  const row = /^ {6}\{$[\s\S]*?^ {6}\}/gm;
  return `${JSON.stringify(results, null, 2).replace(row, (text) => `      ${JSON.stringify(JSON.parse(text))}`)}\n`;
}

/** Returns the rivals that have a value in any of these rows. */
export function rivalsIn(rows) {
  return Object.keys(RIVALS).filter((name) => rows.some(({ values }) => name in values));
}

function highlightCells([suite, what, label], results) {
  const row = results[suite]?.rows.find((row) => row.what === what);
  if (!row) throw new Error(`highlights.ts names '${what}', which the suite '${suite}' has not recorded`);
  const withUnit = (name) => `${formatValue(row, name)}${row.values[name] === null ? '' : ` ${row.unit}`}`;
  const others = rivalsIn([row]).map((name) => `${name} ${withUnit(name)}`);
  return [label, withUnit(OURS), others.join(', ')];
}

function formatRows(rows) {
  const contenders = [OURS, ...rivalsIn(rows)];
  const lines = rows.map((row) => [
    row.what,
    `${row.unit} ${row.better === 'lower' ? '↓' : '↑'}`,
    ...contenders.map((name) => formatValue(row, name)),
    formatGuard(row),
  ]);
  const alignments = ['---', '---', ...contenders.map(() => '---:'), '---'];
  return formatTable(['', 'unit', ...contenders, 'guard'], lines, alignments);
}

function formatValue({ values, better }, contender) {
  const value = values[contender];
  if (value === undefined) return '';
  if (value === null) return 'timed out';
  const others = Object.keys(values).filter((name) => name !== contender);
  const beats = (other) => other === null || (better === 'lower' ? value < other : value > other);
  const isBest = others.length > 0 && others.every((name) => beats(values[name]));
  return isBest ? `**${value.toLocaleString('en')}**` : value.toLocaleString('en');
}

function formatGuard({ guard, better, slowdown }) {
  if (guard?.limit !== undefined) {
    const [relation, operator] = better === 'lower' ? '≤×' : '≥÷';
    return `${relation} ${guard.limit.toLocaleString('en')}${slowdown ? ` ${operator} ${slowdown}` : ''}`;
  }
  return guard?.exact ? 'exact' : (guard?.rival ?? '');
}

function formatTable(header, lines, alignments = header.map(() => '---')) {
  return [header, alignments, ...lines].map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}
