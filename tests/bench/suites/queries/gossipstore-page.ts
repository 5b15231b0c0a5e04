import { open } from './gossipstore.ts';
import { start } from './page.ts';

export * from './page.ts';

start((maxMemoryBytes) => open(maxMemoryBytes ? { cache: { maxMemoryBytes } } : {}));
