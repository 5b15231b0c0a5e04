// The story of the notes app in Safari's engine.
import { test } from 'node:test';
import { Deployment } from '../notes/deployment.mjs';
import { Device } from '../notes/device.mjs';
import { Story } from '../notes/story.mjs';
import { WebKit } from './browser.mjs';
import { newProfile } from './page.mjs';

test('notes: three browsers share, work offline, lock a phone out, and update the app', {
  timeout: 600_000,
}, async (t) => {
  const deployment = new Deployment();
  t.after(() => deployment.destroy());
  await deployment.start();
  const open = async (name) => {
    const browser = await WebKit.start(newProfile());
    t.after(() => browser.close());
    return new Device(name, browser);
  };
  await new Story(deployment, await open('Ada'), await open('Ben')).runAll(await open('phone'));
});
