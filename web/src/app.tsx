/** The frame of all pages: header, search, and the page that the address names. */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";

import type { NodeInfo } from "./answers";
import { sample } from "./metrics";
import { GroupPage } from "./pages/group";
import { Home } from "./pages/home";
import { MetricsPage } from "./pages/metrics";
import { NetworkPage } from "./pages/network";
import { SearchPage } from "./pages/search";
import { VerifyPage } from "./pages/verify";
import { Prose, Trouble } from "./parts/basics";
import { TokenButton, TokenForm } from "./parts/token";
import { useApi, useRoute } from "./use";

const LINKS = [
  ["", "Groups"],
  ["network", "Network"],
  ["metrics", "Metrics"],
  ["verify", "Verify"],
] as const;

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

function Search(): JSX.Element {
  const [text, setText] = useState("");
  const go = (event: Event): void => {
    event.preventDefault();
    if (text.trim() !== "") location.hash = `#/search/${encodeURIComponent(text.trim())}`;
  };
  return (
    <form role="search" onSubmit={go}>
      <input
        type="search"
        aria-label="Search for text, a transaction, a block or a key"
        placeholder="Text, key, transaction or block"
        value={text}
        onInput={(event) => setText(event.currentTarget.value)}
      />
      <button type="submit" class="quiet">
        Search
      </button>
    </form>
  );
}

export function App(): JSX.Element {
  const route = useRoute();
  // A page from a file, or from a server that is no node, only checks files.
  const [isAlone, setAlone] = useState(location.protocol === "file:");
  const { data: node, problem } = useApi<NodeInfo>(isAlone ? undefined : "api/v1/node", 5000);
  const lacksApi = !node && (problem?.status === 404 || problem?.code === "page");
  useEffect(() => setAlone((known) => known || lacksApi), [lacksApi]);
  const verifies = isAlone || lacksApi || route[0] === "verify";
  // From the node's first answer on, so that the plots have something to show when they are opened.
  const answers = node !== undefined;
  useEffect(() => (answers ? sample() : undefined), [answers]);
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
  const refused = problem?.status === 401 || problem?.status === 403;
  return (
    <>
      <a class="skip" href="#main" onClick={(event) => (event.preventDefault(), main.current?.focus())}>
        Skip to the page
      </a>
      <header>
        <a class="brand" href="#/">
          <img src="./icon.svg" alt="" width="24" height="24" />
          quorate
        </a>
        {!isAlone && (
          <>
            <nav aria-label="Pages">
              {LINKS.map(([path, name]) => (
                <a
                  key={path}
                  href={`#/${path}`}
                  aria-current={
                    (route[0] ?? "") === path || (path === "" && route[0] === "group") ? "page" : undefined
                  }
                >
                  {name}
                </a>
              ))}
            </nav>
            <Search />
            <TokenButton />
          </>
        )}
      </header>
      <main id="main" tabIndex={-1} ref={main}>
        {problem && !refused && !verifies && (
          <div class="banner bad" role="alert">
            <p class="strong">{problem.message}</p>
            <p>
              {node
                ? "This page shows what the node answered last, and asks again every few seconds."
                : "This page asks again every few seconds."}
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
        {refused && !verifies && (
          <section class="part">
            <h1>This node asks for a token</h1>
            <Trouble problem={problem} />
            <TokenForm />
          </section>
        )}
        {node && !refused && !verifies && <Page route={route} node={node} />}
        {!node && !problem && !verifies && <p class="note">Asking the node…</p>}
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
