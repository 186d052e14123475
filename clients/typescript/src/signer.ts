/** The key with which an application signs its own posts and writes. */
import { secp256k1 } from "@noble/curves/secp256k1.js";

import { concatBytes, fromHex, toBase64Url, toHex } from "#verify/bytes";

import { InvalidInput } from "./errors.js";
import { randomBytes } from "./random.js";

/** A secp256k1 key. Receipts, posts and changes name its `key` as sender, and no node can sign in its name. */
export class Signer {
  /** The public key, as `sender` has it. */
  readonly key: string;
  readonly #secret: Uint8Array;

  /** Takes the `secret` of an earlier signer. */
  constructor(secret: string) {
    const digits = typeof secret === "string" ? secret.trim() : "";
    this.#secret = fromHex(/^[0-9a-f]{64}$/i.test(digits) ? digits : "", "the secret");
    if (!secp256k1.utils.isValidSecretKey(this.#secret)) {
      throw new InvalidInput("the signer's secret is not valid", "pass the 64 hexadecimal digits of Signer.secret");
    }
    this.key = toBase64Url(secp256k1.getPublicKey(this.#secret, true));
  }

  static async generate(): Promise<Signer> {
    return new Signer(toHex(await randomBytes(32)));
  }

  /** 64 hexadecimal digits. Store them as you would a password. */
  get secret(): string {
    return toHex(this.#secret);
  }

  /** @internal R, S and V over a digest. */
  sign(digest: Uint8Array): Uint8Array {
    const signed = secp256k1.sign(digest, this.#secret, { prehash: false, lowS: true, format: "recovered" });
    return concatBytes(signed.subarray(1), signed.subarray(0, 1));
  }
}
