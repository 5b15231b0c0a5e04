/** A file that has got no chunk for so many milliseconds counts as abandoned. */
const ADDING_TIMEOUT_MS = 30_000;

/** The files that any tab is adding. */
export class UnfinishedFiles {
  readonly #lastChunkAt = new Map<string, number>();

  get count(): number {
    return [...this.#lastChunkAt.values()].filter((at) => performance.now() - at < ADDING_TIMEOUT_MS).length;
  }

  onChunk(reference: Uint8Array): void {
    this.#lastChunkAt.set(fileKey(reference), performance.now());
  }

  onFinished(reference: Uint8Array): void {
    this.#lastChunkAt.delete(fileKey(reference));
  }
}

/** A reference begins with the file's random key. */
function fileKey(reference: Uint8Array): string {
  return reference.subarray(0, 32).join();
}
