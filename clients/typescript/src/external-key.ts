/** A key that the application keeps elsewhere, for example in a key management service. */
import { secp256k1 } from "@noble/curves/secp256k1.js";

import { concatBytes, fromBase64, fromBase64Url, fromHex, same, toHex } from "#verify/bytes";
import { signerOf } from "#verify/keys";

import type { Call } from "./call.js";
import { InvalidInput, SignerError, Unreachable } from "./errors.js";

/** The DER of a SubjectPublicKeyInfo on secp256k1 (RFC 5480), before an uncompressed or a compressed point. */
const BEFORE_POINT = /^30(56|36)301006072a8648ce3d020106052b8104000a03(42|22)00/;
const PEM = /-----BEGIN PUBLIC KEY-----([^-]*)-----END PUBLIC KEY-----/;
const TEXT = /^[\w-]{44}$/;

const bytesOf = (view: ArrayBufferView): Uint8Array => new Uint8Array(view.buffer, view.byteOffset, view.byteLength);

/** The compressed point of a public key in any accepted form. */
function pointOf(given: string | Uint8Array): Uint8Array {
  try {
    const text = (typeof given === "string" ? given : new TextDecoder().decode(given)).trim();
    const pem = PEM.exec(text)?.[1]?.replace(/\s/g, "");
    const isText = typeof given === "string" || TEXT.test(text);
    const bytes = pem ? fromBase64(pem, "the key") : isText ? fromBase64Url(text, "the key") : bytesOf(given);
    return secp256k1.Point.fromBytes(fromHex(toHex(bytes).replace(BEFORE_POINT, ""), "the key")).toBytes(true);
  } catch {
    const hint = "pass it in DER or PEM, as a point, or as the text of Signer.key";
    throw new InvalidInput("the signer's public key is not a secp256k1 key", hint);
  }
}

/** R and a low S; `undefined` if the bytes are not a signature in this encoding. */
function normalized(bytes: Uint8Array, encoding: "compact" | "der"): Uint8Array | undefined {
  try {
    const signature = secp256k1.Signature.fromBytes(bytes, encoding);
    const s = signature.hasHighS() ? secp256k1.Point.Fn.neg(signature.s) : signature.s;
    return new secp256k1.Signature(signature.r, s).toBytes("compact");
  } catch {
    return undefined;
  }
}

export class ExternalKey {
  readonly point: Uint8Array;

  constructor(
    publicKey: string | Uint8Array,
    private readonly callback: (digest: Uint8Array) => unknown,
  ) {
    this.point = pointOf(publicKey);
    if (typeof callback !== "function")
      throw new InvalidInput("sign is not a function", "pass a function from a digest to its signature");
  }

  /** R, S and V over a digest. Finding the V that recovers the key also verifies the signature. */
  async sign(call: Call, digest: Uint8Array): Promise<Uint8Array> {
    const result = await this.#ask(call, digest);
    if (!ArrayBuffer.isView(result)) throw new SignerError("the signer's callback did not return a Uint8Array");
    // DER with short numbers can have 64 bytes too, so the length does not decide the encoding.
    for (const rs of [normalized(bytesOf(result), "compact"), normalized(bytesOf(result), "der")]) {
      for (const signature of rs ? [0, 1].map((v) => concatBytes(rs, Uint8Array.of(v))) : []) {
        const recovered = signerOf(digest, signature);
        if (recovered && same(recovered, this.point)) return signature;
      }
    }
    const hint =
      "sign the digest without hashing it again, with the signer's key; return DER or the 64 bytes of r and s";
    throw new SignerError("the signer's callback returned no valid signature", undefined, hint);
  }

  async #ask(call: Call, digest: Uint8Array): Promise<unknown> {
    const { callback } = this;
    try {
      return await call.race(async () => {
        try {
          return await callback(Uint8Array.from(digest));
        } catch (cause) {
          throw new SignerError(`the signer's callback failed: ${String(cause)}`, { cause });
        }
      });
    } catch (error) {
      // The deadline's own error would blame the node.
      throw error instanceof Unreachable ? new SignerError("the signer's callback did not return in time") : error;
    }
  }
}
