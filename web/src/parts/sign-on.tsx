/** The button for single sign-on. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";

import { problemOf, type Problem } from "../api";
import { SIGN_IN, signOutUrl, startSignIn, type SignOn } from "../provider";
import { useApi } from "../use";
import { Trouble } from "./basics";

/** Empty if the node has no provider. `offersSignOut` adds a link for a reader who may still be signed in there. */
export function SignOnButton({ offersSignOut = false }: { offersSignOut?: boolean }): JSX.Element | null {
  const { data, problem: unavailable } = useApi<SignOn>(SIGN_IN, 5000);
  const [problem, setProblem] = useState<Problem>();
  const provider = data?.provider;
  if (!provider) return unavailable?.code === "issuer_unavailable" ? <Trouble problem={unavailable} /> : null;
  const host = new URL(provider.authorization_endpoint).host;
  const signOut = offersSignOut ? signOutUrl(provider) : undefined;
  const start = (): void => {
    startSignIn(provider).catch((error: unknown) => setProblem(problemOf(error)));
  };
  return (
    <div class="stack">
      <div class="row">
        <button type="button" onClick={start}>
          Sign in with {host}
        </button>
      </div>
      {problem && <Trouble problem={problem} />}
      {signOut && (
        <p class="hint">
          On a shared computer, or to use another account, also <a href={signOut}>sign out of {host}</a>.
        </p>
      )}
    </div>
  );
}
