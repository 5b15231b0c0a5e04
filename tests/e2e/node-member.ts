// A member that is a Node process, for writes that the app under test would not make.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/**
 * Joins a store, runs a script that has it as `store`, and waits until its writes are sent. Returns
 * the output of the script.
 * @param schema an expression, in which `core` and `yjs` are the modules of the package
 */
export async function asNodeMember(link: string, script: string, schema = 'undefined'): Promise<string> {
  const source = `
    import * as core from '@gossipstore/core';
    import { yjs } from '@gossipstore/core/yjs';
    import * as Y from 'yjs';
    const store = await core.GossipStore.join(process.argv[1], { storage: 'memory', schema: ${schema} });
    await store.synced();
    ${script}
    await store.synced();
    await store.close();`;
  const options = { cwd: import.meta.dirname, timeout: 60_000 };
  const { stdout } = await promisify(execFile)(
    process.execPath,
    ['--input-type=module', '--eval', source, link],
    options,
  );
  return stdout.trim();
}
