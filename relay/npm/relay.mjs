#!/usr/bin/env node
// Runs the relay, or the command line `gossipstore` for a command such as `replicate`. npm has
// installed the package with both programs for this platform.
import { spawn } from 'node:child_process';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';

const EXTENSION = process.platform === 'win32' ? '.exe' : '';

/** Ends the launcher with an error, like the relay itself when it cannot start. */
function refuse(message) {
  console.error(`gossipstore-relay: ${message}`);
  process.exit(2);
}

function findRelay() {
  // A program that was built from the sources.
  if (process.env.GOSSIPSTORE_RELAY) return process.env.GOSSIPSTORE_RELAY;
  const name = `@gossipstore/relay-${process.platform}-${process.arch}`;
  try {
    return createRequire(import.meta.url).resolve(`${name}/gossipstore-relay${EXTENSION}`);
  } catch {
    return refuse(
      `the package ${name} is missing. If npm left it out, install again without --omit=optional. There is none for ` +
        'some platforms: build the relay from its sources there, and set GOSSIPSTORE_RELAY to its path',
    );
  }
}

const args = process.argv.slice(2);
// The relay itself takes only options.
const isCommand = args.length > 0 && !args[0].startsWith('-');
const relay = spawn(isCommand ? join(dirname(findRelay()), `gossipstore${EXTENSION}`) : findRelay(), args, {
  stdio: 'inherit',
});
relay.once('error', (error) => {
  if (!isCommand || error.code !== 'ENOENT') refuse(`the program cannot be started: ${error.message}`);
  refuse(
    'a package from `npm run app:create` has only the relay. In the clone, run `cargo install --locked --path cli`',
  );
});
relay.once('exit', (code, signal) => {
  if (signal === null) process.exit(code);
  process.removeAllListeners(signal);
  process.kill(process.pid, signal);
});
// The relay closes its connections before it ends, so the launcher waits for it.
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => relay.kill(signal));
