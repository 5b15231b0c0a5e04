/** A change of leader loses nothing that a tab has seen. */
import type { GossipStore } from '@gossipstore/core';
import type { Page } from 'playwright-core';
import { expect, it } from 'vitest';
import { emptyTab, freeze, get, open, role, set, tab } from './tabs.js';

declare global {
  var heard: [key: string, value: number | undefined][];
  var reacted: Promise<unknown>;
}

async function listen(page: Page): Promise<void> {
  await page.evaluate(async () => {
    globalThis.heard = [];
    const changes = stores.list?.changes({ prefix: 'k' }) ?? [];
    void (async () => {
      for await (const { key, value } of changes) heard.push([key, value as number]);
    })();
    await stores.list?.get('k');
  });
}

it('stores the cause of a write that a tab makes before its leader ends', async () => {
  const [first, second] = [await tab(), await tab()];
  await second.evaluate(async () => {
    const store = stores.list as GossipStore;
    const question = store.view('question');
    await question.ready;
    question.subscribe((value) => {
      if (value) globalThis.reacted ??= Promise.all([store.set('reply', 1), store.delete('spam')]);
    });
  });
  const dialogOpened = first.waitForEvent('dialog');
  await first.evaluate(async () => {
    const store = stores.list as GossipStore;
    const changes = store.changes({ prefix: 'question' });
    void changes.next().then(() => alert('nothing runs until the tab is closed'));
    setTimeout(async () => {
      // The question has to wait for this transaction of IndexedDB.
      void store.set('large', new Uint8Array(500_000));
      await new Promise((resolve) => setTimeout(resolve));
      void store.setMany(Object.entries({ question: 1, spam: 1 }));
    }, 100);
  });
  await dialogOpened;
  await second.waitForFunction(() => 'reacted' in globalThis);
  await first.close();
  await second.evaluate(() => reacted);
  expect(await Promise.all(['question', 'reply', 'spam'].map((key) => get(second, key)))).toEqual([1, 1, undefined]);
});

it('reports the changes that a leader has missed while it hung', async () => {
  const [first, second] = [await tab(), await tab()];
  for (const key of ['k changed', 'k deleted', 'k same']) await set(first, key, 1);
  await listen(first);
  const resume = await freeze(first);
  for (const key of ['k changed', 'k new', 'other']) await set(second, key, 2);
  await second.evaluate(() => stores.list?.delete('k deleted'));
  await resume();
  await expect.poll(() => role(first)).toBe('follower');
  await set(second, 'k later', 3);
  const expected = [
    ['k changed', 2],
    ['k deleted', undefined],
    ['k later', 3],
    ['k new', 2],
  ];
  await expect.poll(() => first.evaluate(() => heard.toSorted())).toEqual(expected);
});

it('reports each change once to a follower that becomes the leader', async () => {
  const [first, second] = [await tab(), await tab()];
  await listen(second);
  await first.evaluate(() => {
    void (async () => {
      for (let n = 0; ; n += 1) await stores.list?.set(`k${n}`, n);
    })();
  });
  await second.waitForFunction(() => heard.length > 20);
  await first.close();
  await set(second, 'k last', 1);
  const stored = (await second.evaluate(() => stores.list?.toArray())) ?? [];
  await expect.poll(() => second.evaluate(() => heard.toSorted())).toEqual(stored.toSorted());
});

it('does not go back to the state of a replaced leader that runs again', async () => {
  const first = await emptyTab();
  // A busy tab hears late that it has lost its lock.
  await first.evaluate(() => {
    const request = navigator.locks.request.bind(navigator.locks) as (...args: unknown[]) => Promise<unknown>;
    const delay = (error: unknown) => new Promise((_, reject) => setTimeout(reject, 500, error));
    navigator.locks.request = ((...args: unknown[]) => request(...args).catch(delay)) as never;
  });
  await open(first, 'list');
  // The writes of the opening end first. A tab that freezes in a transaction blocks the database.
  await set(first, 'opened', 1);
  const resume = await freeze(first);
  // Each of them asks all tabs for the leader.
  const others = [await tab(), await tab()];
  for (const page of others) await set(page, 'k', 1);
  for (const page of others) {
    await page.evaluate(() => {
      globalThis.heard = [];
      // A leader that runs again answers the messages that have waited for it.
      const read = async () => heard.push(['k', await stores.list?.get('k')]);
      for (let n = 0; n < 4; n += 1) setInterval(read);
    });
  }
  await resume();
  await expect.poll(() => role(first)).toBe('follower');
  await set(first, 'other', 1);
  for (const page of others) expect(await page.evaluate(() => heard.filter(([, value]) => value !== 1))).toEqual([]);
});

it('keeps showing the writes that a leader answers while it closes', async () => {
  const [first, second] = [await tab(), await tab()];
  await second.evaluate(async () => {
    const store = stores.list as GossipStore;
    const view = store.view({ prefix: 'k' });
    await view.ready;
    let highest = 0;
    view.subscribe(({ size }) => {
      if (size < highest) errors.push(`${size} keys after ${highest}`);
      highest = size;
    });
    let n = 0;
    setInterval(() => store.set(`k${n++}`, 1));
  });
  // Other options make the leader close the store and open it again.
  for (let maxItems = 10; maxItems < 15; maxItems += 1) {
    await open(first, 'list', { cache: { maxItems } });
    await set(second, 'other', maxItems);
  }
  expect(await second.evaluate(() => errors)).toEqual([]);
});

it('goes on with updates that views show, when the leader ends', async () => {
  const pages = [await tab(), await tab(), await tab(), await tab(), await tab()];
  const last = pages.pop() as Page;
  const counted = last.evaluate(async () => {
    const store = stores.list as GossipStore;
    const view = store.view({ prefix: '' });
    let updates = 0;
    await view.ready;
    for (; !view.current.has('stop'); updates += 1) await store.update<number>('n', (n = 0) => n + 1);
    return updates;
  });
  for (const page of pages) {
    const before = (await get(page, 'n')) ?? 0;
    await expect.poll(() => get(page, 'n'), { interval: 5 }).toBeGreaterThan(before);
    await page.close();
  }
  await set(last, 'stop', 1);
  expect(await counted).toBe(await get(last, 'n'));
});

it('ends a restore, and later writes under a view, if the leader ends while the files are checked', async () => {
  const [first, second] = [await tab(), await tab()];
  // The next leader counts its revisions from 0, and does not reach those of this one.
  for (let n = 0; n < 10; n += 1) await set(first, 'k', n);
  await second.evaluate(async () => {
    const store = stores.list as GossipStore;
    const source = await core.GossipStore.open('source', { storage: 'memory', relays: [] });
    await source.set('file', new Blob(['x']));
    const backup = await source.export();
    const view = store.view('k');
    view.subscribe(() => {});
    await view.ready;
    await new Promise<void>((onWithheld) => {
      const { postMessage } = BroadcastChannel.prototype;
      let isRestored = false;
      BroadcastChannel.prototype.postMessage = function (message) {
        isRestored ||= message.request?.call === 'restore';
        if (isRestored && message.request?.call === 'hasFile') onWithheld();
        else postMessage.call(this, message);
      };
      const restored = store.restore(backup, { keepNewKeys: true, fromOtherStore: true });
      globalThis.reacted = restored.then(() => store.set('k', 10)).then(() => view.current);
    });
  });
  await first.close();
  expect(await second.evaluate(() => reacted)).toBe(10);
});

it('keeps the writes of another tab during a restore that the next leader has to repeat', async () => {
  const [first, second] = [await tab(), await tab()];
  await set(first, 'k', 1);
  await second.evaluate(async () => {
    const store = stores.list as GossipStore;
    const backup = await store.export();
    await store.clear({ everywhere: true });
    await new Promise<void>((onWithheld) => {
      const { postMessage } = BroadcastChannel.prototype;
      BroadcastChannel.prototype.postMessage = function (message) {
        if (message.request?.call === 'restore') onWithheld();
        else postMessage.call(this, message);
      };
      globalThis.reacted = store.restore(backup);
    });
  });
  await set(first, 'note', 2);
  await first.close();
  await second.evaluate(() => reacted);
  expect([await get(second, 'k'), await get(second, 'note')]).toEqual([1, 2]);
});

it('goes on if the leader is fenced although it holds the lock', async () => {
  const [first, second] = [await tab(), await tab()];
  await set(second, 'k', 1);
  // As if a late transaction of a former leader had taken the key of the next commit.
  await first.evaluate(() => {
    const { add } = IDBObjectStore.prototype;
    IDBObjectStore.prototype.add = function (...args) {
      IDBObjectStore.prototype.add = add;
      add.apply(this, args);
      return add.apply(this, args);
    };
  });
  await set(second, 'k', 2);
  await set(first, 'k', 3);
  expect(await get(second, 'k')).toBe(3);
});

it('takes the lock from a successor that never announces itself', async () => {
  const [first, silent] = [await tab(), await emptyTab()];
  await silent.evaluate(async () => {
    void navigator.locks.request('gossipstore/list', () => new Promise(() => {}));
    await navigator.locks.query();
  });
  const third = await tab();
  await first.close();
  await set(third, 'k', 1);
  expect(await role(third)).toBe('leader');
});

it.each(['arrive late', 'never arrive'])('keeps the refusals of writes whose answers %s', async (answers) => {
  const [first, second] = [await tab(), await emptyTab()];
  const areLate = answers === 'arrive late';
  await second.evaluate(async (areLate) => {
    let held: (() => void)[] | undefined;
    let onStored = () => {};
    Object.defineProperty(BroadcastChannel.prototype, 'onmessage', {
      set(this: BroadcastChannel, receive: (event: MessageEvent) => void) {
        this.addEventListener('message', (event) => {
          if (!held || !('number' in event.data)) return receive(event);
          held.push(() => receive(event));
          if (JSON.stringify(event.data.reply?.failures ?? []).includes('RowExists')) onStored();
        });
      },
    });
    const store = await core.GossipStore.open('list', { relays: [] });
    const rows = store.collection('rows');
    // The messages arrive when this tab leads, and opens the database.
    const { open } = IDBFactory.prototype;
    IDBFactory.prototype.open = function (...args) {
      for (const deliver of held?.splice(0) ?? []) if (areLate) queueMicrotask(deliver);
      return open.apply(this, args);
    };
    held = [];
    const writes = [
      store.transaction((tx) => void tx.collection('rows').update('row', { n: 1 })),
      rows.update('missing', { n: 2 }),
      rows.upsert('row', { n: 3 }),
      rows.insert({ id: 'row', n: 4 }),
    ];
    globalThis.reacted = Promise.all(writes.map((write) => write.catch(({ code }) => code))).then(async (results) => {
      const row = await rows.get('row');
      await store.undo();
      return { results, n: row?.n, rowsAfterUndo: await rows.count() };
    });
    await new Promise<void>((resolve) => (onStored = resolve));
  }, areLate);
  await first.close();
  // Only the former leader had the undo record.
  const results = ['NoSuchRow', 'NoSuchRow', undefined, 'RowExists'];
  expect(await second.evaluate(() => reacted)).toEqual({ results, n: 3, rowsAfterUndo: areLate ? 0 : 1 });
});

it('lets a follower undo no earlier step in place of a write that is visible but not stored', async () => {
  const [leader, follower] = [await tab(), await tab()];
  const insert = (id: string) =>
    follower.evaluate(
      (id) =>
        stores.list
          ?.collection('rows')
          .insert({ id })
          .catch(({ code, isVisible }) => ({ code, isVisible })),
      id,
    );
  await insert('earlier');
  const canUndo = () => follower.evaluate(() => stores.list?.canUndo);
  await expect.poll(canUndo).toBe(true);
  await leader.evaluate(() => {
    IDBObjectStore.prototype.put = IDBObjectStore.prototype.add = () => {
      throw new DOMException('full', 'QuotaExceededError');
    };
  });
  expect(await insert('later')).toEqual({ code: 'QuotaExceeded', isVisible: true });
  await expect.poll(canUndo).toBe(false);
});

it('shows a counting view again that was garbage-collected under the former leader', async () => {
  const [first, second] = [await tab(), await tab()];
  const dropped = await second.evaluateHandle(async () => {
    const rows = (stores.list as GossipStore).collection('rows');
    const view = rows.view({ limit: 10, count: true });
    await view.ready;
    for (let n = 0; n < 40; n += 1) await rows.insert({});
    const state = { isCollected: false, finalizer: new FinalizationRegistry(() => (state.isCollected = true)) };
    state.finalizer.register(view, undefined);
    return state;
  });
  await expect.poll(() => second.requestGC().then(() => dropped.evaluate(({ isCollected }) => isCollected))).toBe(true);
  await first.close();
  await expect.poll(() => role(second)).toBe('leader');
  const total = await second.evaluate(async () => {
    const view = (stores.list as GossipStore).collection('rows').view({ limit: 10, count: true });
    await view.ready;
    // A page that counts for ever runs no timer.
    await new Promise((resolve) => setTimeout(resolve));
    return view.total;
  });
  expect(total).toBe(40);
});
