/** The token with which the page calls its node: one that was pasted into this tab, or the session of a link. */

const PASTED = "quorate.token";
/** A proxy may serve several nodes below one origin, and none is to be sent another's token. */
const shared = (): string => `quorate.session.${new URL(".", document.baseURI).pathname}`;

/** Browsers that block site data throw at every access to a storage. The token then lasts until a reload. */
function stored<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch {
    return undefined;
  }
}

const keep = (storage: Storage, name: string, value: string): void =>
  value === "" ? storage.removeItem(name) : storage.setItem(name, value);

const readSession = (): string => stored(() => localStorage.getItem(shared())) ?? "";

let pasted = stored(() => sessionStorage.getItem(PASTED)) ?? "";
let session = readSession();
let farewell = "";
const listeners = new Set<() => void>();
const tell = (): void => listeners.forEach((listener) => listener());

export const token = {
  get: (): string => pasted || session,
  isSession: (): boolean => pasted === "" && session !== "",
  /** Why the last session has ended, until there is a token again. */
  farewell: (): string => (token.get() === "" ? farewell : ""),
  paste(value: string): void {
    [pasted, farewell] = [value, ""];
    stored(() => keep(sessionStorage, PASTED, value));
    tell();
  },
  begin(value: string): void {
    session = value;
    stored(() => keep(localStorage, shared(), value));
    token.paste("");
  },
  /** Ends the session only if it still has this token, so that a late answer does not end the next one. */
  end(value: string, why: string): void {
    if (value === "" || value !== session) return;
    [session, farewell] = ["", why];
    if (readSession() === value) stored(() => keep(localStorage, shared(), ""));
    tell();
  },
  listen(listener: () => void): () => void {
    listeners.add(listener);
    return () => listeners.delete(listener);
  },
};

export const SESSION_ENDED = "Your session has ended. To sign in again, ask for a new link.";

/** Follows the other tabs when they sign in or out. */
export function followTabs(): void {
  addEventListener("storage", () => {
    if (readSession() === session) return;
    [session, farewell] = [readSession(), SESSION_ENDED];
    tell();
  });
}
