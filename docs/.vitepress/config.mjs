import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { defineConfig } from 'vitepress';
import llmsTxt from 'vitepress-plugin-llms';
import { ROOT } from '../../scripts/paths.mjs';
import { withSecurityPolicy } from '../../scripts/security-policy.mjs';
import api from '../api/typedoc-sidebar.json' with { type: 'json' };
import { markIdentifiers, typeHovers } from './type-hovers.mjs';

const REPOSITORY = 'https://github.com/gossipstore/gossipstore';

/** The path of the site on its host, such as `/gossipstore/`. The docs lie below it. */
const SITE = `/${process.env.GOSSIPSTORE_BASE ?? ''}/`.replace(/\/+/g, '/');

/** The pages of each section, by their titles. */
const SECTIONS = {
  Start: {
    'Your first app': 'start/five-minutes',
    React: 'start/react',
    'Vue, Svelte, Solid and Angular': 'start/frameworks',
    'Bundlers and platforms': 'start/bundlers',
    'Node, Bun, Deno and Rust': 'start/node',
    Adapters: 'start/adapters',
  },
  Guides: {
    'Model your data': 'guides/data',
    'Queries and views': 'guides/queries',
    'Keys and transactions': 'guides/keys',
    Files: 'guides/files',
    Expiry: 'guides/expiry',
    'Conflicts and forms': 'guides/conflicts',
    'Shared text': 'guides/text',
    Presence: 'guides/presence',
    Undo: 'guides/undo',
    'Invitations and groups': 'guides/invitations',
    'Members and roles': 'guides/members',
    Accounts: 'guides/accounts',
    'A lost or stolen device': 'guides/lost-device',
    'Offline and sync status': 'guides/offline',
    'Backup and restore': 'guides/backup',
    'Change a schema': 'guides/schemas',
    'Large data and imports': 'guides/large-data',
    'Search, news and history': 'guides/search',
    'Relations and ranking': 'guides/recipes',
    'Test and debug': 'guides/testing',
    LRUCache: 'guides/lru-cache',
  },
  Understand: { 'How it works': 'how-it-works', Security: 'security' },
  Operate: {
    Deploy: 'deploy',
    'Before you go live': 'go-live',
    'Alerts and bad days': 'alerts',
    Relay: 'relay',
    'From one relay to many': 'cluster',
    'Move to another relay': 'guides/move-relay',
    Networks: 'networks',
    'Command line': 'command-line',
  },
  Reference: {
    API: 'api/',
    Errors: 'errors',
    Limits: 'limits',
    Versions: 'versions',
  },
  Choose: {
    'Is it right for your app?': 'choose',
    Speed: 'performance',
  },
  Internals: {
    Architecture: 'internals/architecture',
    Glossary: 'internals/glossary',
    Protocol: 'protocol',
    'Security reference': 'internals/security-reference',
    'All benchmarks': 'internals/benchmarks',
    'The size of the build': 'internals/build-size',
    'Defects of libp2p': 'internals/libp2p',
  },
};

const sidebar = Object.entries(SECTIONS).map(([text, pages]) => ({
  text,
  collapsed: text !== 'Start',
  items: Object.entries(pages).map(([text, page]) => ({ text, link: `/${page}` })),
}));

const apiSidebar = api.map((module) => ({ ...module, text: module.text.replace('@gossipstore/', '') }));

export default defineConfig({
  title: 'GossipStore',
  description: 'A replicated store for web apps: offline first, peer to peer, end-to-end encrypted.',
  base: `${SITE}docs/`,
  outDir: 'dist',
  srcExclude: ['playground/**'],
  head: [['link', { rel: 'icon', href: `${SITE}docs/icon.svg` }]],
  // These code themes have enough contrast for their comments.
  markdown: {
    config: (markdown) => markdown.use(adaptLinks).use(adaptTables).use(typeHovers).use(adaptCode),
    codeTransformers: [markIdentifiers],
    theme: { light: 'github-light-high-contrast', dark: 'github-dark-high-contrast' },
  },
  vue: { template: { compilerOptions: { isCustomElement: (tag) => tag.startsWith('gossipstore-') } } },
  vite: { plugins: [llmsTxt({ ignoreFiles: ['api/**'], sidebar })] },
  transformHtml: withSecurityPolicy,
  buildEnd: ({ outDir }) => adaptMarkdownCopies(outDir),
  themeConfig: {
    logo: { src: '/icon.svg', alt: '' },
    outline: [2, 3],
    search: {
      provider: 'local',
      options: { _render: (text, env, markdown) => markdown.render(text, { ...env, isForSearch: true }) },
    },
    nav: [
      { text: 'Board', link: '/../', target: '_self' },
      { text: 'Notes', link: '/../notes/', target: '_self' },
      { text: 'Playground', link: '/../playground/', target: '_self' },
      { text: 'Start', link: '/start/five-minutes' },
      { text: 'Guides', link: '/guides/data' },
      { text: 'How it works', link: '/how-it-works' },
      { text: 'API', link: '/api/' },
    ],
    sidebar: { '/': sidebar, '/api/': apiSidebar },
    socialLinks: [{ icon: 'github', link: REPOSITORY }],
  },
});

/**
 * Lets the pages stay readable as Markdown: a relative link that leaves the docs leads to the
 * repository, and fails the build if there is no such file. VitePress checks the other links.
 */
function adaptLinks(markdown) {
  markdown.core.ruler.push('repository links', ({ tokens, env }) => {
    for (const token of tokens.flatMap(({ children }) => children ?? [])) {
      const [path, fragment] = token.attrGet('href')?.split('#') ?? [];
      // Unlike GitHub, VitePress puts an underscore before an anchor that begins with a digit.
      if (/^\d/.test(fragment) && !path.includes(':')) token.attrSet('href', `${path}#_${fragment}`);
      if (!path?.startsWith('..') || !env.path) continue;
      const file = relative(ROOT, resolve(dirname(env.path), path));
      if (file.startsWith('docs')) continue;
      if (!existsSync(resolve(ROOT, file))) throw new Error(`${env.relativePath} has a dead link to ${path}`);
      token.attrSet('href', `${REPOSITORY}/blob/main/${file}${fragment ? `#${fragment}` : ''}`);
    }
  });
}

/** Markdown has no table without headers. An empty header would be read out as one. */
function adaptTables(markdown) {
  markdown.core.ruler.push('empty headers', ({ tokens }) => {
    for (const [index, token] of tokens.entries()) {
      if (token.type === 'th_open' && !tokens[index + 1].content) token.tag = tokens[index + 2].tag = 'td';
    }
  });
}

/** Shows indented blocks like fenced ones. The search index needs neither highlighted. */
function adaptCode({ renderer: { rules }, utils }) {
  const { fence } = rules;
  rules.fence = rules.code_block = (tokens, index, options, env, self) =>
    env.isForSearch ? utils.escapeHtml(tokens[index].content) : fence(tokens, index, options, env, self);
}

/** Makes the relative links in the copies for coding assistants lead somewhere on the site. */
function adaptMarkdownCopies(folder) {
  for (const name of readdirSync(folder, { recursive: true }).filter((name) => /\.md$|^llms-full/.test(name))) {
    let page = name;
    const adapt = (match, url, link) => {
      if (url) page = url.replace(/^.*?\/docs\//, '');
      if (url) return match;
      const file = join('docs', dirname(page), link);
      return file.startsWith('docs')
        ? `](${SITE}${file.replace('/public/', '/')}`
        : `](${REPOSITORY}/blob/main/${file}`;
    };
    const text = readFileSync(join(folder, name), 'utf8');
    writeFileSync(join(folder, name), text.replace(/^url: (\S+)|\]\((?![a-z]+:|[/#])([^)#\s]+)/gm, adapt));
  }
}
