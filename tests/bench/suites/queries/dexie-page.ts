import { open } from './dexie.ts';
import { start } from './page.ts';

export * from './page.ts';

start(open);
