/** Lets Node.js check the producers' signatures, which it does several times as fast as the library. */
import type * as Crypto from "node:crypto";

import { toBase64Url } from "#verify/bytes";
import { platform } from "#verify/frequent";

import { builtin } from "./builtin.js";

const crypto = builtin("node:crypto") as typeof Crypto | undefined;

export function usePlatform(): void {
  if (!crypto) return;
  platform.ed25519 = (signature, message, key) => {
    try {
      return crypto.verify(
        null,
        message,
        { key: { kty: "OKP", crv: "Ed25519", x: toBase64Url(key) }, format: "jwk" },
        signature,
      );
    } catch {
      return false;
    }
  };
}
