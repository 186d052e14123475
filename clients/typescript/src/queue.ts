/** Bytes that arrive in chunks of any length, and leave in parts of another. */
export class Queue {
  size = 0;
  #chunks: Uint8Array[] = [];

  add(chunk: Uint8Array): void {
    if (chunk.length > 0) this.#chunks.push(chunk);
    this.size += chunk.length;
  }

  /** Removes the first bytes, at most so many. */
  take(most: number): Uint8Array<ArrayBuffer> {
    const part = new Uint8Array(Math.min(most, this.size));
    const rest = [];
    let filled = 0;
    for (const chunk of this.#chunks) {
      const length = Math.min(chunk.length, part.length - filled);
      part.set(chunk.subarray(0, length), filled);
      filled += length;
      if (length < chunk.length) rest.push(chunk.subarray(length));
    }
    this.#chunks = rest;
    this.size -= filled;
    return part;
  }
}
