#!/usr/bin/env node
// `npm create gossipstore [folder] -- [--template name]`. It asks for missing arguments.
// `--quiet` leaves out the next steps, for a script that takes them itself.
import { cpSync, existsSync, readdirSync, readFileSync, renameSync, statSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import * as prompts from '@clack/prompts';

const TEMPLATES = {
  plain: 'No framework',
  react: 'React',
  vue: 'Vue',
  svelte: 'Svelte',
  notes: 'React, as a complete notes app',
};
const USAGE = `npm create gossipstore <folder> -- --template <${Object.keys(TEMPLATES).join('|')}>`;

function fail(message) {
  console.error(`${message}\nUsage: ${USAGE}`);
  process.exit(1);
}

async function ask(what, prompt) {
  if (!process.stdin.isTTY) fail(`The ${what} is missing, and there is no terminal to ask for it.`);
  const answer = await prompt();
  if (!prompts.isCancel(answer)) return answer;
  prompts.cancel('Nothing was made.');
  process.exit(130);
}

/** Returns why an app cannot be made in a folder. Nothing is ever overwritten. */
function problemOf(folder) {
  const isFree =
    !existsSync(folder) || (statSync(folder).isDirectory() && readdirSync(folder).every((name) => name === '.git'));
  return isFree ? undefined : `${folder} exists and is not empty. Choose another folder.`;
}

/** Copies the files that all templates share, and over them those of one. */
function create(folder, template) {
  const sources = ['shared', template].map((name) => join(import.meta.dirname, 'templates', name));
  // The shared sources are those of the list.
  const omitted = template === 'notes' ? [join(sources[0], 'src')] : [];
  // In a clone, a build of the template leaves these behind.
  omitted.push(join(sources[1], 'dist'), join(sources[1], 'node_modules'));
  const filter = (path) => !omitted.includes(path);
  for (const source of sources) cpSync(source, folder, { recursive: true, filter });
  // npm leaves this file out of packages.
  renameSync(join(folder, 'gitignore'), join(folder, '.gitignore'));
  const [manifest, own] = sources.map((source) => JSON.parse(readFileSync(join(source, 'package.json'), 'utf8')));
  for (const [section, entries] of Object.entries(own)) Object.assign(manifest[section], entries);
  const name =
    basename(resolve(folder))
      .toLowerCase()
      .replace(/[^a-z\d]+/g, '-')
      .replace(/^-|-$/g, '') || 'app';
  writeFileSync(join(folder, 'package.json'), `${JSON.stringify({ name, ...manifest }, undefined, 2)}\n`);
}

try {
  const options = {
    template: { type: 'string', short: 't' },
    quiet: { type: 'boolean' },
    help: { type: 'boolean', short: 'h' },
  };
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  if (values.help) {
    console.log(`Usage: ${USAGE}`);
    process.exit(0);
  }
  // Without `--`, npm keeps the option for itself and passes on only its value.
  const [given, chosen = values.template, extra] = positionals;
  if (extra) fail(`There is one argument too many: ${extra}.`);
  if (chosen && !Object.hasOwn(TEMPLATES, chosen)) fail(`There is no template "${chosen}".`);
  prompts.intro('A new app with GossipStore');
  const suggestion = { placeholder: 'my-app', defaultValue: 'my-app', validate: (text) => problemOf(text || 'my-app') };
  const folder = given ?? (await ask('folder', () => prompts.text({ message: 'In which folder?', ...suggestion })));
  if (problemOf(folder)) fail(problemOf(folder));
  const choices = Object.entries(TEMPLATES).map(([value, label]) => ({ value, label }));
  create(
    folder,
    chosen ?? (await ask('template', () => prompts.select({ message: 'With which framework?', options: choices }))),
  );
  if (values.quiet) process.exit(0);
  const manager = /^(pnpm|yarn|bun)\//.exec(process.env.npm_config_user_agent ?? '')?.[1] ?? 'npm';
  prompts.note(
    `cd ${/^[\w./-]+$/.test(folder) ? folder : JSON.stringify(folder)}\n${manager} install\n${manager} run dev`,
    'Next',
  );
  prompts.outro('Then invite somebody in the app, and open the link in a private window.');
} catch (error) {
  fail(error.message);
}
