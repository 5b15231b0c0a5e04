/**
 * Renders live data in React: rows, fields, documents, files and the sync status.
 *
 * All hooks accept `undefined`, and are safe under StrictMode, in concurrent rendering and with hot
 * reload.
 * @module
 */
export type { Live } from '../extensions/react/live.js';
export { useAccount } from '../extensions/react/use-account.js';
export { useDoc } from '../extensions/react/use-doc.js';
export { type FieldProps, useField } from '../extensions/react/use-field.js';
export { useFileUrl } from '../extensions/react/use-file-url.js';
export { useStatus } from '../extensions/react/use-status.js';
export { useStore } from '../extensions/react/use-store.js';
export { useText } from '../extensions/react/use-text.js';
export { type LiveList, type LiveResult, type UseViewOptions, useView } from '../extensions/react/use-view.js';
