import { visit } from './visits.js';

if ((await visit({ storage: 'memory' })) !== 1) throw new Error('the store was not empty');
