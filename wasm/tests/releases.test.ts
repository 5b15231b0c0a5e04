/**
 * This build opens everything that each release has written. Those files are in `vectors/releases`,
 * and never change. `GOSSIPSTORE_RECORD_RELEASE=1` adds the files of a new version.
 */
import { chmodSync, cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Relay } from './accounts.js';
import { commandLine, sampleTab } from './releases/devices.js';
import { RELAY_PORT, record, type Texts } from './releases/record.js';
import * as sample from './releases/sample.js';

const RELEASES = join(import.meta.dirname, 'vectors', 'releases');

it('has the files of its own version', { timeout: 180_000 }, async () => {
  const { version } = JSON.parse(readFileSync(join(import.meta.dirname, '..', 'package.json'), 'utf8'));
  if (process.env.GOSSIPSTORE_RECORD_RELEASE) await record(join(RELEASES, version));
  expect(readdirSync(RELEASES), 'see "Releases" in CONTRIBUTING.md').toContain(version);
});

describe.each(readdirSync(RELEASES))('of version %s', (version) => {
  const path = (name: string) => join(RELEASES, version, name);
  const unzip = (name: string) => gunzipSync(readFileSync(path(name)));
  const texts: Texts = JSON.parse(readFileSync(path('texts.json'), 'utf8'));
  let relay: Relay;

  beforeEach(async () => {
    // With the usual retention, the recorded mailboxes would have expired.
    relay = new Relay({ port: RELAY_PORT, options: ['--mailbox-days', '36500'] });
    cpSync(path('relay'), relay.folder, { recursive: true });
    chmodSync(join(relay.folder, 'identity'), 0o600);
    await relay.start();
  });
  afterEach(() => relay.destroy());

  async function expectContentsAndClose(store: sample.Sample) {
    expect(await sample.read(store)).toEqual(sample.CONTENTS);
    await store.close();
  }

  /** Checks that a newcomer finds the sample in the mailbox, with the unsent write of a member. */
  async function expectUploadedBy(name: string) {
    const store = await sample.join(texts.link, relay.device());
    expect(store.members.get((await store.get('unsent')) as string)?.name).toBe(name);
    await expectContentsAndClose(store);
  }

  it('joins by a link, and reads members, data and files from the mailbox', async () => {
    const store = await sample.join(texts.link, { storage: relay.device().storage, memberName: 'New' });
    expect(store.id).toBe(texts.store);
    expect(await store.get('unsent')).toBeUndefined();
    const members = store.members.current.map(({ name, role }) => `${name}: ${role}`);
    expect(members.sort()).toEqual(['Ada: admin', 'Ben: writer', 'Bot: writer', 'Cleo: writer', 'New: writer']);
    await expectContentsAndClose(store);
  });

  it('reads by a public link', async () => {
    await expectContentsAndClose(await sample.join(texts.publicLink, {}));
  });

  it('signs in by a phrase', async () => {
    const account = await sample.Account.signIn({ ...relay.device(), phrase: texts.phrase });
    const store = await sample.open({ account });
    await store.synced();
    expect([account.name, store.id, store.me]).toEqual(['Ada', texts.store, texts.owner]);
    await expectContentsAndClose(store);
    await account.close();
  });

  it('imports a backup', async () => {
    const store = await sample.open({ relays: [], storage: 'memory' });
    await store.import(readFileSync(path('sample.backup')));
    await expectContentsAndClose(store);
  });

  it('opens a Node folder offline, and then uploads its unsent write', async () => {
    const device = relay.device();
    cpSync(path('node'), device.storage.directory, { recursive: true });
    await expectContentsAndClose(await sample.open({ ...device, relays: [] }));
    const store = await sample.open(device);
    await store.synced();
    await store.close();
    await expectUploadedBy('Ben');
  });

  it.each([
    ['browser', 'Cleo'],
    ['encrypted-browser', 'Ada'],
  ])('opens the databases of the %s offline, and then uploads their unsent write', async (name, member) => {
    const page = await sampleTab(JSON.parse(`${unzip(`${name}.json.gz`)}`));
    await relay.stop();
    const store = await page.evaluateHandle(
      async ({ phrase, relays }) => {
        const account = await globalThis.sample.Account.current({ relays });
        await account?.unlock({ phrase });
        return globalThis.sample.open({ account });
      },
      { phrase: texts.phrase, relays: [relay.url] },
    );
    expect(await store.evaluate((store) => globalThis.sample.read(store))).toEqual(sample.CONTENTS);
    await relay.start();
    await store.evaluate(async (store) => {
      await store.reconnect();
      await store.synced();
      await store.close();
    });
    await expectUploadedBy(member);
  });

  it('opens the file and the key of the command line', async () => {
    const file = join(relay.folder, 'sample.redb');
    writeFileSync(file, unzip('sample.redb.gz'));
    expect(await commandLine(['get', 'visits', '--file', file, '--no-wait'])).toBe('3');
    expect(await commandLine(['get', 'visits'], { GOSSIPSTORE_KEY: texts.key })).toBe('3');
  });
});
