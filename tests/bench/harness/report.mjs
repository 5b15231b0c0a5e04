/** Formats results for the terminal, for `results.json` and for `docs/internals/benchmarks.md`. */

import { packagesOf, RIVALS } from '../rivals.mjs';
import { NOISE_MARGIN, OURS } from './rows.mjs';

const INTRODUCTION = `# Performance

<!-- Generated from tests/bench/results.json by \`npm run bench -- --write\`. Do not edit. -->

GossipStore beside other libraries, also where it is slower. The values of a row come from one run on
one machine, in which the contenders take turns. They are medians unless the row says otherwise.
↓ means that lower is better, ↑ that higher is better. The best value of a row is bold.

\`npm run bench -- <suite>\` measures a section again, and fails if a row breaks its guard against
regression. *Exact*: the value is no worse than on this page. *The name of a rival*: the ratio to that
rival is at most ${NOISE_MARGIN} times worse than the best recorded one. *A number*: a fixed limit. *A number with a factor*: the
limit on the reference machine, which is lowered by that factor on a faster one.
\`--write\` records the run. It refuses one that breaks or loosens a guard, unless \`--reason\` says why. The reason stands beside the figure.`;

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

function formatRows(rows) {
  const contenders = [OURS, ...rivalsIn(rows)];
  const lines = rows.map((row) => [
    row.what,
    `${row.unit} ${row.better === 'lower' ? '↓' : '↑'}`,
    ...contenders.map((name) => formatValue(row, name)),
    [formatGuard(row), ...(row.reason ? [`accepted: ${row.reason.replace(/[|\n]/g, ' ')}`] : [])].join('; '),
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
