/**
 * The files that encoded values refer to. An encoding has only references, so the files travel
 * beside it until it is written.
 */
import { classOf, isPlainObject } from '../../basics/built-in.js';
import { GossipStoreError } from '../../basics/errors.js';
import { CHUNK_BYTES, type FileContent, StoredFile } from './stored-file.js';

/** Files are attached to the very array of an encoding, and are released with it. */
const attachments = new WeakMap<Uint8Array, readonly StoredFile[]>();

/** Each `Blob` becomes one file, however often it is stored. */
const filesOfBlobs = new WeakMap<Blob, StoredFile>();

/** Whether this page has ever encoded a file. If not, no write needs a look. */
export let hasAttachments = false;

/** Notes the files of an encoding, and returns it. */
export function attach(bytes: Uint8Array, files: readonly StoredFile[] | undefined): Uint8Array {
  if (!files?.length) return bytes;
  hasAttachments = true;
  attachments.set(bytes, files);
  return bytes;
}

export function attachedTo(bytes: Uint8Array): readonly StoredFile[] | undefined {
  return hasAttachments ? attachments.get(bytes) : undefined;
}

/** Returns a `Blob`, `File` or `StoredFile` as a `StoredFile`, and `undefined` for other values. */
export function asFile(value: unknown): StoredFile | undefined {
  if (typeof (value as Partial<Blob> | undefined)?.arrayBuffer !== 'function') return undefined;
  if (value instanceof StoredFile) return value;
  if (!['Blob', 'File'].includes(classOf(value))) return undefined;
  const blob = value as Blob & Partial<File>;
  const { name = '', type, size, lastModified = 0 } = blob;
  const file = filesOfBlobs.get(blob) ?? new StoredFile({ name, type, size, lastModified }, contentOf(blob));
  filesOfBlobs.set(blob, file);
  return file;
}

/** Returns the files of a field: its value, or the properties of its object. */
export function filesIn(value: unknown): StoredFile[] {
  return (isPlainObject(value) ? Object.values(value) : [value]).filter((part) => part instanceof StoredFile);
}

/**
 * Replaces the files inside up to `depth` plain objects by a `File` without content, which
 * validators accept. Encoding such a placeholder stores the real file.
 */
export function withPlaceholders(value: unknown, depth: number): unknown {
  const file = asFile(value);
  if (file) {
    const placeholder = Object.defineProperty(new File([], file.name, file), 'size', { value: file.size });
    filesOfBlobs.set(placeholder, file);
    return placeholder;
  }
  if (depth === 0 || !isPlainObject(value)) return value;
  let result = value;
  for (const [name, property] of Object.entries(value)) {
    const replaced = withPlaceholders(property, depth - 1);
    if (!Object.is(replaced, property)) result = { ...result, [name]: replaced };
  }
  return result;
}

export function contentOf(blob: Blob): FileContent {
  const readChunk = async (chunk: number) => {
    try {
      const length = Math.min(CHUNK_BYTES, blob.size - chunk * CHUNK_BYTES);
      const bytes = new Uint8Array(await blob.slice(chunk * CHUNK_BYTES, (chunk + 1) * CHUNK_BYTES).arrayBuffer());
      if (bytes.length === length) return bytes;
      throw new RangeError(`it has returned ${bytes.length} bytes instead of ${length}`);
    } catch (cause) {
      const message = 'the file cannot be read; it may have been changed or deleted on the disk: choose it again';
      throw new GossipStoreError('InvalidFile', message, { cause });
    }
  };
  return { offset: 0, readChunk };
}
