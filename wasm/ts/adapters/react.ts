/**
 * Renders live data in React: rows, fields, documents, files and the sync status.
 *
 * All hooks accept `undefined`, and are safe under StrictMode, in concurrent rendering and with hot
 * reload.
 * @module
 */
export type { Live } from '../react/live.js';
export { useAccount } from '../react/use-account.js';
export { useDoc } from '../react/use-doc.js';
export { type FieldProps, useField } from '../react/use-field.js';
export { useFileUrl } from '../react/use-file-url.js';
export { useStatus } from '../react/use-status.js';
export { useStore } from '../react/use-store.js';
export { useText } from '../react/use-text.js';
export { useView } from '../react/use-view.js';
