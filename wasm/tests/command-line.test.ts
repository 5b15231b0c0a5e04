/** The command line reads what the package has written. */
import { defineCollection, defineSchema, typed } from '@gossipstore/core';
import { yjs } from '@gossipstore/core/yjs';
import { expect, it, onTestFinished } from 'vitest';
import * as Y from 'yjs';
import { Relay } from './accounts.js';
import { commandLine } from './releases/devices.js';
import { open } from './store.js';

const notes = defineCollection(typed<{ title: string }>(), { docs: { body: yjs } });
const schema = defineSchema({ collections: { notes } });

function element(name: string, ...children: (Y.XmlElement | string)[]): Y.XmlElement {
  const node = new Y.XmlElement(name);
  node.push(children.map((child) => (typeof child === 'string' ? new Y.XmlText(child) : child)));
  return node;
}

const DOCUMENTS: Record<string, (doc: Y.Doc) => void> = {
  empty: () => {},
  plain(doc) {
    doc.getText().insert(0, 'Grüße 🙂\nfrom the "old" \u001b[2J town');
    doc.getText().delete(18, 6);
  },
  formatted: (doc) =>
    doc
      .getText()
      .applyDelta([{ insert: 'a', attributes: { bold: true } }, { insert: { image: 'x' } }, { insert: 'b' }]),
  blocks: (doc) =>
    doc
      .getXmlFragment('default')
      .push([
        element('p', 'one', element('hardBreak'), 'two', element('mention', 'Ada')),
        element('p'),
        element('ul', element('li', element('p', 'three')), element('li', element('p', 'four'))),
      ]),
  nested(doc) {
    doc.getMap('b').set('z', new Y.Text('last'));
    doc.getMap('b').set('y', Y.Array.from(['no text']));
    doc.getMap('b').set('x', new Y.Map([['in', new Y.Text('inner')]]));
    doc.getArray('a').push([new Y.Text('first'), 5, 'no text']);
  },
};

it('prints the text of each kind of document as the package reads it', { timeout: 60_000 }, async () => {
  const relay = await new Relay().start();
  onTestFinished(() => relay.destroy());
  const store = await open({ schema, relays: [relay.url] });
  const rows = store.collection('notes');
  for (const [id, fill] of Object.entries(DOCUMENTS)) {
    await rows.insert({ id, title: id });
    await using body = await (await rows.get(id))?.body.open();
    fill(body?.doc as Y.Doc);
  }
  const env = { GOSSIPSTORE_INVITATION: await store.link({ public: true }) };
  await store.synced();
  const run = (...args: string[]) => commandLine(args, env);
  for (const { id, body } of await rows.find()) {
    expect(JSON.parse(await run('rows', 'text', 'notes', id, 'body')), id).toBe(await body.text());
  }
  await expect(run('rows', 'text', 'notes', 'missing', 'body')).rejects.toMatchObject({ code: 1 });
  await expect(run('rows', 'text', 'notes', 'plain', 'title')).rejects.toThrow('is no document');
});
