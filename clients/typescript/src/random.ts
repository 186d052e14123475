/** Random bytes in browsers and in Node.js. */
export async function randomBytes(length: number): Promise<Uint8Array> {
  // Node.js 18 has no global `crypto`. The name in a variable keeps bundlers for browsers from looking for the module.
  const module = "node:crypto";
  const source =
    (globalThis.crypto as Crypto | undefined) ?? ((await import(module)) as { webcrypto: Crypto }).webcrypto;
  return source.getRandomValues(new Uint8Array(length));
}
