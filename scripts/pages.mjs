// Checks that the Markdown pages name only files that exist, in links and in backticks.
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import MarkdownIt from 'markdown-it';
import { Failure, main } from './console.mjs';
import { ROOT } from './paths.mjs';

const RELATIVE_PATH = /^[\w.][\w./-]*$/;
const SOURCE_FILE = /\w\.(rs|tsx?|m?js|jsx|json|toml|ya?ml|md|html|css|py|sh|svg|png|vue|svelte)$/;

/** Files of other projects. */
const FOREIGN = new Set([
  '.well-known/jwks.json',
  'builder/phase/websocket.rs',
  'priv_client.rs',
  'priv_client/transport.rs',
  'protocol/outbound_hop.rs',
  'record/store/memory.rs',
]);

/**
 * Returns the links and paths of a page that lead to none of `files`. A link is relative to the
 * page. A path in backticks may lack its first folders, as in `replica/mod.rs`. It counts as a path
 * if it ends like a source file or begins with the name of a folder.
 * @param {(path: string) => boolean} isGenerated
 */
export function findMissing(page, text, files, isGenerated) {
  const folders = new Set(files.flatMap((file) => file.split('/').slice(0, -1)));
  const all = files.map((file) => `\n/${file}/`).join('');
  const fromPage = (path) => posix.join(posix.dirname(page), path).replace(/\/$/, '');
  const exists = (path) => path === '.' || all.includes(`\n/${path}/`) || isGenerated(path);

  const isDeadLink = (link) => {
    const path = decodeURI(link.replace(/[#?].*/, ''));
    const [, fromRoot] =
      /^https:\/\/github\.com\/gossipstore\/gossipstore\/(?:blob|tree)\/main\/(.*[^/])/.exec(path) ?? [];
    if (fromRoot) return !exists(fromRoot);
    // VitePress checks the absolute paths of the site.
    return !/^([a-z]+:|\/)/.test(path) && !exists(fromPage(path));
  };
  const isDeadPath = (code) => {
    const path = code.replace(/:[\d-]+$/, '');
    const isPath = RELATIVE_PATH.test(path) && (SOURCE_FILE.test(path) || folders.has(/^[^/]+(?=\/)/.exec(path)?.[0]));
    if (!isPath || FOREIGN.has(path) || all.includes(posix.join('/', path, '/'))) return false;
    return !exists(fromPage(path)) && !isGenerated(path);
  };

  const tokens = new MarkdownIt().parse(text, {}).flatMap(({ children }) => children ?? []);
  const links = tokens.flatMap((token) => token.attrGet('href') ?? token.attrGet('src') ?? []);
  const codes = tokens.filter(({ type }) => type === 'code_inline').map(({ content }) => content);
  return [...links.filter(isDeadLink), ...codes.filter(isDeadPath)];
}

function checkPages() {
  const listed = execFileSync('git', ['ls-files', '-z', '--cached', '--others', '--exclude-standard'], { cwd: ROOT });
  const files = `${listed}`.split('\0').filter((file) => file && existsSync(join(ROOT, file)));
  const isIgnored = (path) => spawnSync('git', ['check-ignore', `${path}/`], { cwd: ROOT }).status === 0;
  const problems = files
    .filter((file) => file.endsWith('.md'))
    .flatMap((page) =>
      findMissing(page, readFileSync(join(ROOT, page), 'utf8'), files, isIgnored).map((path) => `${page}: ${path}`),
    );
  if (problems.length === 0) return;
  throw new Failure(
    ['pages name files that do not exist:', ...problems].join('\n  '),
    'correct the path. A file of another project belongs in FOREIGN in scripts/pages.mjs',
  );
}

if (import.meta.main) await main(checkPages);
