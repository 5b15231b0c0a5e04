import { show } from './visits.js';

// A classic script does not know where it came from.
show({ wasm: 'gossipstore_bg.wasm' });
