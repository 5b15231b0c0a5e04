// Gives the identifiers in TypeScript blocks their types, by Twoslash. A block stays static HTML:
// an identifier only has an index into the page's `hovers`, which `theme/type-hover.js` shows.
// Shiki's own integration makes a Vue component of each one, which the build would have to compile.
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import MarkdownIt from 'markdown-it';
import { createTwoslasher } from 'twoslash';
import ts from 'typescript';
import { PACKAGE_DIST, STATE } from '../../scripts/paths.mjs';
import { fingerprint } from '../../scripts/stamp.mjs';
import { programs } from './code-blocks.mjs';

/** The inputs of a page's hovers beside its own code. */
const INPUTS = fingerprint([
  ...['package-lock.json', 'docs/.vitepress/config.mjs', 'docs/.vitepress/type-hovers.mjs'],
  ...readdirSync(PACKAGE_DIST, { recursive: true })
    .filter((name) => name.endsWith('.d.ts'))
    .map((name) => `wasm/dist/${name}`),
]);

/** One language service for all pages, so that it parses the package's declarations once. */
const twoslash = createTwoslasher({
  vfsRoot: join(import.meta.dirname, '..'),
  // The default is the repository's compiler, a newer version that lacks this API and these files.
  tsModule: ts,
  tsLibDirectory: dirname(ts.getDefaultLibFilePath({})),
  compilerOptions: { moduleResolution: ts.ModuleResolutionKind.Bundler, jsx: ts.JsxEmit.ReactJSX, types: [] },
  // `wasm/tests/docs.test.ts` reports errors, with a faster compiler.
  handbookOptions: { noErrors: true, noErrorValidation: true, keepNotations: true },
  shouldGetHoverInfo: (name) => name !== 'console' && name !== 'log',
});

const comments = new MarkdownIt();
/** Highlighted signatures by their text. Most occur on several pages. */
const signatures = new Map();
/** The marks of the next block. VitePress passes nothing from a token to Shiki but its text. */
let decorations = [];

/** The transformer for Shiki. */
export const markIdentifiers = {
  preprocess(_, options) {
    options.decorations = decorations.splice(0);
  },
};

/** The plug-in for markdown-it. */
export function typeHovers(markdown) {
  markdown.core.ruler.push('type hovers', ({ src, tokens, env }) => {
    const fences = tokens.filter(({ type, info }) => type === 'fence' && /^tsx?\b/.test(info));
    if (fences.length === 0 || env.isForSearch || env.relativePath.startsWith('api/')) return;
    const { hovers, marks } = annotate(env.relativePath, programs(src), markdown.options.highlight);
    for (const [at, token] of fences.entries()) token.decorations = marks[at];
    env.frontmatter.hovers = hovers;
  });
  const { fence } = markdown.renderer.rules;
  markdown.renderer.rules.fence = (tokens, index, ...rest) => {
    decorations = tokens[index].decorations ?? [];
    return fence(tokens, index, ...rest);
  };
}

/** Returns the distinct hovers of a page as HTML, and the marks of each block. Both are cached. */
function annotate(page, programs, highlight) {
  const file = join(STATE, 'hovers', `${page}.json`);
  const key = fingerprint([], INPUTS + JSON.stringify(programs));
  const cached = existsSync(file) && JSON.parse(readFileSync(file, 'utf8'));
  if (cached.key === key) return cached;

  const hovers = [];
  const marks = hoversByBlock(page, programs).map((block) =>
    block.map(({ start, length, ...hover }) => {
      const html = renderHover(hover, highlight);
      if (!hovers.includes(html)) hovers.push(html);
      return { start, end: start + length, properties: { 'data-hover': hovers.indexOf(html) } };
    }),
  );
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, JSON.stringify({ key, hovers, marks }));
  return { hovers, marks };
}

/** Returns the hovers of each block. One type checker serves all programs of the page. */
function hoversByBlock(page, programs) {
  let source = '';
  const extraFiles = {};
  const ranges = programs.flatMap(({ line, path, files, blocks }) => {
    const folder = `programs/${page}/${line}`;
    for (const [name, code] of Object.entries(files)) extraFiles[`${folder}/${name}`] = code;
    source += `// @filename: ${folder}/${path}\n`;
    return blocks.map(({ code }) => {
      source += code;
      return { from: source.length - code.length, to: source.length };
    });
  });
  // These declarations slow the checker down, and few pages need them.
  if (/'node:|\bprocess\./.test(source)) extraFiles['programs/node.d.ts'] = '/// <reference types="node" />';
  const { hovers } = twoslash(source, 'ts', { extraFiles });
  return ranges.map(({ from, to }) =>
    hovers
      .filter(({ start, text }) => start >= from && start < to && text !== 'any')
      .map((hover) => ({ ...hover, start: hover.start - from })),
  );
}

function renderHover({ text, docs = '' }, highlight) {
  const signature = shorten(text);
  if (!signatures.has(signature)) signatures.set(signature, highlight(signature, 'ts', ''));
  const [summary] = docs.replace(/\s*\{@link\s+([^}]*?)\s*\}\n?/g, ' `$1`').split('\n\n');
  return signatures.get(signature) + comments.render(summary);
}

/** Leaves out the kind of a symbol and redundant type arguments, and joins all lines. */
function shorten(signature) {
  return signature
    .replace(/^\([a-z ]+\) |\n(import|export) .*$/g, '')
    .replace(/\s+/g, ' ')
    .replace(/^(\w+)<.*?>\./, '$1.')
    .replaceAll('Schema<unknown, unknown, unknown>', 'Schema')
    .replaceAll('; }', ' }');
}
