// The service worker writes, and this page reads.
import { GossipStore } from '@gossipstore/core';

const written = await chrome.runtime.sendMessage('visit');
const store = await GossipStore.open('visits', { relays: [] });
document.title = (await store.get('visits')) === written ? `visit ${written}` : `wrong: ${written}`;
