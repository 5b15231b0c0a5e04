/**
 * `import '@gossipstore/core/debug'` makes the stores of this page or process use the debug engine.
 * It checks its invariants, writes a log and the messages of panics to the console, and has
 * function names in stack traces. It is larger and slower, and uses the same data and the same
 * protocol.
 *
 * Import it before the first store is opened.
 */

import { engineChoice } from './basics/platform/engine-choice.js';
import * as bindings from './gossipstore.js';

const choice = engineChoice();
if (!choice.hasStarted) {
  // Bundlers look for exactly this expression in order to ship the file.
  choice.debug = { bindings, url: () => new URL('./gossipstore_debug.wasm', import.meta.url) };
} else if (!choice.debug) {
  console.warn("'@gossipstore/core/debug' has no effect: import it before the first store is opened.");
}
