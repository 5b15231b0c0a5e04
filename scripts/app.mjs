// Installs the packages of this clone in an app, as tarballs in the app's `vendor/gossipstore`.
import { spawnSync } from 'node:child_process';
import { existsSync, readdirSync, rmSync } from 'node:fs';
import { basename, join, resolve, sep } from 'node:path';
import { parseArgs } from 'node:util';
import { isPackageBuilt } from '../wasm/scripts/package.mjs';
import { build, buildAnyPackage, compileForApps } from './build.mjs';
import { dim, Failure, heading, main, run } from './console.mjs';
import { ROOT } from './paths.mjs';
import { setup } from './setup.mjs';
import { packForApp } from './tarballs.mjs';

const USAGE = `npm run app:create -- ../my-app [--template plain|react|vue|svelte|notes]   makes a new app
    npm run app:add -- ../my-app   adds the packages to an app, or updates them
    With --no-build, both use the packages and the relay as they were last built.`;

const VENDOR = 'vendor/gossipstore';

/** Other package managers, by their lock files. npm would damage their `node_modules`. */
const MANAGERS = { 'pnpm-lock.yaml': 'pnpm', 'yarn.lock': 'yarn', 'bun.lock': 'bun' };

await main(async ([command, ...args]) => {
  const { app, template, shouldBuild } = parse(args);
  if (command === 'add' && !existsSync(join(app, 'package.json')))
    throw new Failure(`${app} has no package.json`, USAGE);
  await setup();
  // Before the build, so that questions and refusals come at once.
  if (command === 'create') create(app, template);
  try {
    if (shouldBuild) {
      heading('Building (the first time some minutes)');
      await compileForApps();
      await buildAnyPackage();
      await build({ profile: 'dev', parts: ['inspector'] });
    }
    await install(app);
  } catch (error) {
    if (!(error instanceof Failure)) throw error;
    throw new Failure(error.message, `continue with \`npm run app:add -- "${app}"\``);
  }
  heading('Next');
  const next =
    command === 'create'
      ? 'npm run dev   # invite somebody, and open the link in a private window'
      : 'npx @gossipstore/relay   # prints the address for `relays`';
  console.log(`  cd "${app}"\n  ${next}\n`);
  if (!isPackageBuilt('release'))
    console.log(dim('  This is the large debug engine. For the small one: `npm run build -- package`, then app:add.'));
});

function parse(args) {
  const options = { template: { type: 'string', short: 't' }, 'no-build': { type: 'boolean' } };
  try {
    const { values, positionals } = parseArgs({ args, options, allowPositionals: true });
    if (positionals.length !== 1) throw new Error('name exactly one folder');
    // npm runs scripts in the root of the clone, wherever the user is.
    const app = resolve(process.env.INIT_CWD ?? '.', positionals[0]);
    if ((app + sep).startsWith(ROOT + sep)) throw new Error(`${app} is inside the clone`);
    return { app, template: values.template, shouldBuild: !values['no-build'] };
  } catch (error) {
    throw new Failure(error.message, USAGE);
  }
}

function create(app, template) {
  const args = [join(ROOT, 'packages', 'create', 'create.js'), '--quiet', app, ...(template ? [template] : [])];
  const { status, stderr } = spawnSync(process.execPath, args, {
    stdio: ['inherit', 'inherit', 'pipe'],
    encoding: 'utf8',
  });
  // Its own usage names a command that needs the registry.
  if (status !== 0) throw new Failure(stderr.split('\nUsage')[0] || 'no app was made', USAGE);
}

async function install(app) {
  heading('Installing');
  const tarballs = await packForApp(join(app, VENDOR));
  const entries = tarballs.map(({ section, name, path }) => `${section}.${name}=file:${VENDOR}/${basename(path)}`);
  // An entry in another section would take precedence.
  const stale = tarballs.flatMap(({ name }) => [`dependencies.${name}`, `devDependencies.${name}`]);
  await run('old entries of package.json', 'npm', ['pkg', 'delete', ...stale], { cwd: app });
  await run('new entries of package.json', 'npm', ['pkg', 'set', ...entries], { cwd: app });
  const manager = Object.entries(MANAGERS).find(([file]) => existsSync(join(app, file)))?.[1] ?? 'npm';
  await run(`${manager} install`, manager, ['install'], { cwd: app });

  const current = tarballs.map(({ path }) => basename(path));
  const withoutVersion = (file) => file.replace(/-\d.*\.tgz$/, '');
  for (const file of readdirSync(join(app, VENDOR))) {
    const isReplaced = current.some((other) => other !== file && withoutVersion(other) === withoutVersion(file));
    if (isReplaced) rmSync(join(app, VENDOR, file));
  }
}
