/** The key with which an application signs its own posts and writes. */
import { secp256k1 } from "@noble/curves/secp256k1.js";

import { concatBytes, fromHex, randomBytes, toBase64Url, toHex } from "#verify/bytes";

import type { Call } from "./call.js";
import { InvalidInput } from "./errors.js";
import { ExternalKey } from "./external-key.js";

/** A secp256k1 key. Receipts, posts and changes name its `key` as sender, and no node can sign in its name. */
export class Signer {
  /** The public key, as `sender` has it. */
  readonly key: string;
  readonly #secret: Uint8Array | ExternalKey;

  /** Takes the `secret` of an earlier signer. */
  constructor(secret: string);
  /** @internal */
  constructor(key: ExternalKey); // eslint-disable-line @typescript-eslint/unified-signatures -- only the first is public
  constructor(secret: string | ExternalKey) {
    if (secret instanceof ExternalKey) {
      this.#secret = secret;
      this.key = toBase64Url(secret.point);
      return;
    }
    const digits = typeof secret === "string" ? secret.trim() : "";
    this.#secret = fromHex(/^[0-9a-f]{64}$/i.test(digits) ? digits : "", "the secret");
    if (!secp256k1.utils.isValidSecretKey(this.#secret)) {
      throw new InvalidInput("the signer's secret is not valid", "pass the 64 hexadecimal digits of Signer.secret");
    }
    this.key = toBase64Url(secp256k1.getPublicKey(this.#secret, true));
  }

  static generate(): Promise<Signer> {
    return Promise.resolve(new Signer(toHex(randomBytes(32))));
  }

  /**
   * A signer whose private key is elsewhere, for example in a key management service. `publicKey` is a
   * SubjectPublicKeyInfo in DER or PEM, a point, or the text of `key`. `sign` receives a digest of 32 bytes, which it must
   * not hash again, and returns an ECDSA signature in DER or as the 64 bytes of r and s. The client verifies each signature
   * before it sends it, and throws `SignerError` if `sign` fails.
   */
  static fromCallback(
    publicKey: string | Uint8Array,
    sign: (digest: Uint8Array) => Uint8Array | Promise<Uint8Array>,
  ): Signer {
    return new Signer(new ExternalKey(publicKey, sign));
  }

  /** 64 hexadecimal digits. Store them as you would a password. A signer with a callback has none, and throws. */
  get secret(): string {
    if (this.#secret instanceof ExternalKey)
      throw new InvalidInput("a signer with a callback has no secret", "create it again with Signer.fromCallback");
    return toHex(this.#secret);
  }

  /** @internal R, S and V over a digest. */
  async signWithin(call: Call, digest: Uint8Array): Promise<Uint8Array> {
    return this.#secret instanceof ExternalKey ? this.#secret.sign(call, digest) : this.sign(digest);
  }

  /** @internal As `signWithin`, for a signer that has its secret. */
  sign(digest: Uint8Array): Uint8Array {
    if (this.#secret instanceof ExternalKey)
      throw new InvalidInput("a signer with a callback cannot sign synchronously", "pass it to a group as `signer`");
    const signed = secp256k1.sign(digest, this.#secret, { prehash: false, lowS: true, format: "recovered" });
    return concatBytes(signed.subarray(1), signed.subarray(0, 1));
  }
}
