/**
 * Where a link of `quorate token create --link` leads, and where the identity provider returns to. Mail scanners open
 * links, so only a button spends a link's code.
 */
import type { JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

import { path, problemOf, write, type Problem } from "../api";
import { Foreign, Trouble } from "../parts/basics";
import { SignOnButton } from "../parts/sign-on";
import { takeRedirect } from "../provider";
import { holderOf } from "../session";
import { token } from "../token";
import { useTitle, useToken } from "../use";

export function SignInPage({ inAddress }: { inAddress: string }): JSX.Element {
  useTitle("Sign in");
  const holder = holderOf(useToken());
  const [code, setCode] = useState(inAddress);
  const [busy, setBusy] = useState(false);
  const [problem, setProblem] = useState<Problem>();
  useLayoutEffect(() => {
    if (inAddress === "") return;
    setCode(inAddress);
    setProblem(undefined);
    // Bookmarks, shared screens and the Back button must not have the code.
    location.replace("#/sign-in");
  }, [inAddress]);
  const [redirect] = useState(takeRedirect);
  useLayoutEffect(() => {
    redirect?.then(
      (hash) => location.replace(hash),
      (error: unknown) => setProblem(problemOf(error)),
    );
  }, [redirect]);
  const signIn = (): void => {
    setBusy(true);
    write<{ token: string; groups: string[] }>("api/v1/token/sign-in", JSON.stringify({ code }), {
      sent: "",
    })
      .then(({ token: given, groups: [only, other] }) => {
        token.begin(given);
        location.replace(only && !other ? path`#/group/${only}` : "#/");
      })
      .catch((error: unknown) => setProblem(problemOf(error)))
      .finally(() => setBusy(false));
  };
  const canTry = code !== "" && problem?.status !== 401;
  return (
    <section class="part gate">
      <h1>Sign in</h1>
      {code === "" && !redirect && <p>Open your link again. This page forgets it when it is reloaded.</p>}
      {code === "" && redirect && !problem && <p class="note">Signing in…</p>}
      {problem && <Trouble problem={problem} />}
      {code === "" && (!redirect || problem) && <SignOnButton offersSignOut={problem !== undefined} />}
      {holder && (
        <p>
          You are signed in as <Foreign>{holder.name}</Foreign>. <a href="#/">Continue with this session</a>
        </p>
      )}
      {canTry && (
        <>
          <p>
            Your link works once. It signs in all tabs of this browser at <strong>{location.host}</strong>,
            until the session expires or you sign out.
          </p>
          <button type="button" disabled={busy} onClick={signIn}>
            Sign in
          </button>
        </>
      )}
    </section>
  );
}
