/** The frame of all pages: the header, and the page that the address names. */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

import type { NodeInfo } from "./answers";
import { sample } from "./metrics";
import { GroupPage } from "./pages/group";
import { Home } from "./pages/home";
import { MetricsPage } from "./pages/metrics";
import { NetworkPage } from "./pages/network";
import { SearchPage } from "./pages/search";
import { SignInPage } from "./pages/sign-in";
import { VerifyPage } from "./pages/verify";
import { Prose, Trouble } from "./parts/basics";
import { Header } from "./parts/header";
import { SignOnButton } from "./parts/sign-on";
import { TokenForm } from "./parts/token";
import { useLacks } from "./session";
import { token } from "./token";
import { useApi, useRoute, useToken } from "./use";
import { checksInPage } from "./ask";

function Page({ route, node }: { route: string[]; node: NodeInfo }): JSX.Element {
  const [first = "", ...rest] = route;
  switch (first) {
    case "":
      return <Home node={node} />;
    case "group":
      return <GroupPage key={rest[0]} id={rest[0] ?? ""} route={rest.slice(1)} />;
    case "network":
      return <NetworkPage node={node} />;
    case "metrics":
      return <MetricsPage />;
    case "search":
      return <SearchPage text={rest.join("/")} />;
    default:
      return (
        <>
          <h1>There is no such page</h1>
          <p>
            <a href="#/">Show the groups of this node</a>
          </p>
        </>
      );
  }
}

export function App(): JSX.Element {
  const route = useRoute();
  // A page from a file, or from a server that is no node, only checks files.
  const [isAlone, setAlone] = useState(checksInPage);
  const entered = useToken();
  const { data: node, problem } = useApi<NodeInfo>(isAlone ? undefined : "api/v1/node", 5000);
  const lacksApi = !node && (problem?.status === 404 || problem?.code === "page");
  useEffect(() => setAlone((known) => known || lacksApi), [lacksApi]);
  const verifies = isAlone || lacksApi || route[0] === "verify";
  const signsIn = !verifies && route[0] === "sign-in";
  const showsNode = !verifies && !signsIn;
  const refused = problem?.status === 401 || problem?.status === 403;
  // From the node's first answer on, so that the plots have something to show when they are opened.
  const samples = !useLacks("metrics") && node !== undefined && !refused;
  useEffect(() => (samples ? sample() : undefined), [samples]);
  const main = useRef<HTMLElement>(null);
  const first = useRef(true);
  // The page of maps stays when the reader chooses a key, and moves the focus itself.
  const address = (route[2] === "maps" ? route.slice(0, 3) : route).join("/");
  useEffect(() => {
    // Keyboard and screen reader begin with the new page, as after any other link.
    if (!first.current) main.current?.focus({ preventScroll: true });
    if (!first.current) scrollTo(0, 0);
    first.current = false;
  }, [address]);
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => (event.preventDefault(), main.current?.focus())}>
        Skip to the page
      </a>
      <Header route={route} isAlone={isAlone} isOutside={refused || signsIn} />
      <main id="main" tabIndex={-1} ref={main}>
        {problem && !refused && !verifies && (
          <div class="banner bad" role="alert">
            <p class="strong">{problem.message}</p>
            <p>
              {node
                ? "This page shows the node's last response, and retries every few seconds."
                : "This page retries every few seconds."}
            </p>
          </div>
        )}
        {[node?.disk_warning, node?.memory_warning].map(
          (warning) =>
            warning && (
              <p class="banner warn" role="status" key={warning}>
                <Prose text={warning} />
              </p>
            ),
        )}
        {verifies && <VerifyPage />}
        {signsIn && <SignInPage inAddress={route.slice(1).join("/")} />}
        {showsNode && token.farewell() && (
          <p class="banner warn" role="status">
            {token.farewell()}
          </p>
        )}
        {showsNode && refused && (
          <section class="part gate">
            <h1>This node requires a token</h1>
            <SignOnButton offersSignOut={token.farewell() !== ""} />
            <p>If the node's operator has sent you a sign-in link, open it. You can also paste a token.</p>
            {entered !== "" && <Trouble problem={problem} />}
            <TokenForm />
          </section>
        )}
        {showsNode && node && !refused && <Page route={route} node={node} />}
        {showsNode && !node && !problem && <p class="note">Asking the node…</p>}
      </main>
      <footer>
        {node && (
          <p>
            quorate {node.release} · node <code title={node.node_id}>{node.node_id.slice(-8)}</code>
          </p>
        )}
      </footer>
    </>
  );
}
