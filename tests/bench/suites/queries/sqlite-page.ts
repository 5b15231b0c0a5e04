import { start } from './page.ts';
import { open, serve } from './sqlite.ts';

export * from './page.ts';

if (typeof window === 'undefined') serve();
else start(open);
