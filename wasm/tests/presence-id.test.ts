/** The id of a tab in presence: it stays the same after a reload, and no other tab has it. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';

/** Imitates the `sessionStorage` of one tab. */
class TabStorage {
  readonly items = new Map<string, string>();
  getItem = (name: string) => this.items.get(name) ?? null;
  setItem = (name: string, value: string) => void this.items.set(name, value);
  removeItem = (name: string) => void this.items.delete(name);
}

/** Loads a page in a tab. */
async function load(sessionStorage: TabStorage) {
  vi.resetModules();
  const window = Object.assign(new EventTarget(), { sessionStorage });
  vi.stubGlobal('window', window);
  const { presenceId } = await import('../ts/hosts/tabs/presence-id.js');
  return { presenceId, leave: () => window.dispatchEvent(new Event('pagehide')), window };
}

let tab: TabStorage;
beforeEach(() => {
  tab = new TabStorage();
});
afterEach(() => vi.unstubAllGlobals());

it('stays the same when the page is reloaded', async () => {
  const before = await load(tab);
  const [one, other] = [before.presenceId('one'), before.presenceId('other')];
  expect(one).toMatch(/^[0-9a-f]{16}$/);
  expect(other).not.toBe(one);
  before.leave();
  const after = await load(tab);
  expect([after.presenceId('one'), after.presenceId('other')]).toEqual([one, other]);
});

it('differs for a duplicated tab, and for a second handle of the same store', async () => {
  const page = await load(tab);
  page.presenceId('one');
  page.leave();
  const again = await load(tab);
  const id = again.presenceId('one');
  expect(again.presenceId('one')).not.toBe(id);
  const copy = new TabStorage();
  for (const [name, value] of tab.items) copy.setItem(name, value);
  expect((await load(copy)).presenceId('one')).not.toBe(id);
});

it('is kept by a page that returns from the back/forward cache', async () => {
  const page = await load(tab);
  page.presenceId('one');
  page.leave();
  expect(tab.items.size).toBe(1);
  page.window.dispatchEvent(new Event('pageshow'));
  expect(tab.items.size).toBe(0);
});

it('is random if the browser blocks storage', async () => {
  const { presenceId } = await load(tab);
  vi.stubGlobal('window', {
    get sessionStorage() {
      throw new DOMException('the operation is insecure', 'SecurityError');
    },
    addEventListener: () => {},
  });
  expect(presenceId('one')).toMatch(/^[0-9a-f]{16}$/);
});
