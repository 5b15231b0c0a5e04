import { get, set, setMany } from 'idb-keyval';
import { start } from './page.mjs';

export * from './page.mjs';

await start({ get, set, setAll: setMany });
