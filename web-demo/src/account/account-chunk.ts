// The entry of all code for accounts. The page imports it dynamically, so it is a file of its own.
export { AccountDialog } from './account-dialog.js';
export { currentAccount } from './device.js';
export { LinkPage } from './link-page.js';

// `account-cache.js` serves this copy when the device is offline. Without it, the network does.
globalThis.caches
  ?.open('account')
  .then(async (cache) => (await cache.match(import.meta.url)) ?? cache.add(import.meta.url))
  .catch(console.warn);
