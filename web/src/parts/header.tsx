/** The header of all pages. On a phone it is one line, with the rest behind a button. */
import type { JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";

import { useLacks } from "../session";
import { TokenButton, Who } from "./token";

const LINKS = [
  ["", "Groups"],
  ["network", "Network"],
  ["metrics", "Metrics"],
  ["verify", "Verify"],
] as const;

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

/** A page without a node, or one that the node refuses, has little to lead to. */
export function Header({
  route,
  isAlone,
  isOutside,
}: {
  route: string[];
  isAlone: boolean;
  isOutside: boolean;
}): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  useLayoutEffect(() => setOpen(false), [route.join("/"), isOutside]);
  const lacks: Record<string, boolean> = {
    network: useLacks("peers") || isOutside,
    metrics: useLacks("metrics") || isOutside,
  };
  const current = route[0] === "group" ? "" : (route[0] ?? "");
  // The auditor's file has its icon inside.
  const icon = document.querySelector<HTMLLinkElement>("link[rel=icon]")?.href;
  return (
    <header class={isOpen ? "unfolded" : undefined}>
      <a class="brand" href="#/">
        <img src={icon} alt="" width="24" height="24" />
        quorate
      </a>
      {!isAlone && (
        <>
          <button type="button" class="quiet menu" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>
            Menu
          </button>
          <nav aria-label="Pages">
            {LINKS.filter(([path]) => !lacks[path]).map(([path, name]) => (
              <a key={path} href={`#/${path}`} aria-current={current === path ? "page" : undefined}>
                {name}
              </a>
            ))}
          </nav>
          {!isOutside && <Search />}
          <Who />
          <TokenButton />
        </>
      )}
    </header>
  );
}
