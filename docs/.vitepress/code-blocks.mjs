/**
 * How the `ts` and `tsx` blocks of a page form programs. The site derives their types from this,
 * and `wasm/tests/docs.test.ts` compiles and runs them.
 *
 * - A block that names a file in its first line, as in `// src/store.ts`, begins a program. The
 *   other blocks of the page can import that file. A later block with the same name replaces it.
 * - A block that imports from `@gossipstore/core` or one of its subpaths begins a program, too.
 * - Any other block continues the program of the block before it.
 * - A page with the comment `<!-- template: react -->` starts from the files of that template.
 *
 * A comment `// → 42` shows a line that the program prints, as Node formats it. If a program shows
 * any output, it must show all of it, in order.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../scripts/paths.mjs';

/**
 * @typedef {object} CodeBlock
 * @property {string} language `ts` or `tsx`.
 * @property {number} line The line of the opening fence, counted from 1.
 * @property {string} code The text between the fences, with its last line break.
 * @property {string} precedingCode The earlier blocks of its program. Empty if it begins one.
 * @property {string} path The file of its program: `src/example.ts` or `.tsx` if it names none.
 * @property {Record<string, string>} files The other files of the page by their paths: the latest
 * version above the program, or else the first below it.
 */

/**
 * Returns the TypeScript blocks of a page, in order.
 * @param {string} markdown
 * @returns {CodeBlock[]}
 */
export function codeBlocks(markdown) {
  return programs(markdown).flatMap(({ blocks }) => blocks);
}

/**
 * Returns the programs of a page, each with its whole code and the output that it shows.
 * @param {string} markdown
 */
export function programs(markdown) {
  /** @type {ReturnType<typeof fences>[]} */
  const groups = [];
  for (const block of fences(markdown).filter(({ language }) => /^tsx?$/.test(language))) {
    if (groups.length === 0 || fileName(block.code) || /['"]@gossipstore\/core/.test(block.code)) groups.push([]);
    groups.at(-1).push(block);
  }
  const template = templateSources(markdown);
  const sources = groups.map(joinCode);
  return groups.map((group, index) => {
    const code = joinCode(group);
    const path = fileName(code) ?? `src/example.${group.some(({ language }) => language === 'tsx') ? 'tsx' : 'ts'}`;
    // Of several entries with one path, the last wins.
    const others = [...sources.slice(index + 1).reverse(), ...template, ...sources.slice(0, index)];
    /** @type {Record<string, string>} */
    const files = Object.fromEntries(others.filter(fileName).map((source) => [fileName(source), source]));
    delete files[path];
    const blocks = group.map((block, at) => ({ ...block, precedingCode: joinCode(group.slice(0, at)), path, files }));
    return { line: group[0].line, path, code, files, blocks, output: shownOutput(code) };
  });
}

/**
 * Returns the fenced blocks of a page in any language, in order.
 * @param {string} markdown
 */
export function fences(markdown) {
  return Array.from(markdown.matchAll(/^( *)```(\w*)[^\n]*\n(.*?)^\1```/gms), (match) => ({
    language: match[2],
    line: markdown.slice(0, match.index).split('\n').length,
    code: match[3].replace(new RegExp(`^${match[1]}`, 'gm'), ''),
  }));
}

/** Returns the modules of the page's template, each with its name in the first line. */
function templateSources(markdown) {
  const name = /<!-- template: (\w+) -->/.exec(markdown)?.[1];
  return (name ? ['shared', name] : []).flatMap((part) => {
    const folder = join(ROOT, 'packages', 'create', 'templates', part, 'src');
    const modules = readdirSync(folder).filter((file) => /(?<!\.test)\.tsx?$/.test(file));
    return modules.map((file) => `// src/${file}\n${readFileSync(join(folder, file), 'utf8')}`);
  });
}

/** @returns {string | undefined} */
function fileName(code) {
  return /^\/\/ (src\/\S+)\n/.exec(code)?.[1];
}

/** @returns {string} */
function joinCode(blocks) {
  return blocks.map(({ code }) => code).join('');
}

/** @param {string} code */
function shownOutput(code) {
  return Array.from(code.matchAll(/\/\/ → (.*)/g), ([, text]) => text);
}
