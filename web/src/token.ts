/** The token with which the page calls its node: one that was pasted into this tab, or the session of a sign-in. */

/** Whose a token is, and what it allows. */
export interface Holder {
  name: string;
  /** `groups` is empty if the role is not for groups. */
  roles: { role: string; groups: unknown[] }[];
  /** Milliseconds since 1970. */
  until: number;
}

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

/** A provider's token does not state its roles, so the node's description is stored beside it. */
const readHolder = (): Holder | undefined =>
  stored(
    () => (JSON.parse(localStorage.getItem(`${shared()}.holder`) ?? "null") as Holder | null) ?? undefined,
  );

function writeSession(value: string, described?: Holder): void {
  // In this order, another tab that sees the new token also finds its holder.
  stored(() => keep(localStorage, `${shared()}.holder`, described ? JSON.stringify(described) : ""));
  stored(() => keep(localStorage, shared(), value));
}

let pasted = stored(() => sessionStorage.getItem(PASTED)) ?? "";
let session = readSession();
let holder = readHolder();
let farewell = "";
const listeners = new Set<() => void>();
const tell = (): void => listeners.forEach((listener) => listener());

export const token = {
  get: (): string => pasted || session,
  isSession: (): boolean => pasted === "" && session !== "",
  /** The person who has signed in through the provider, if this is that session's token. */
  personOf: (value: string): Holder | undefined => (value !== "" && value === session ? holder : undefined),
  /** Why the last session has ended, until there is a token again. */
  farewell: (): string => (token.get() === "" ? farewell : ""),
  paste(value: string): void {
    [pasted, farewell] = [value, ""];
    stored(() => keep(sessionStorage, PASTED, value));
    tell();
  },
  begin(value: string, person?: Holder): void {
    [session, holder] = [value, person];
    writeSession(value, person);
    token.paste("");
  },
  /** Ends the session only if it still has this token, so that a late answer does not end the next one. */
  end(value: string, why: string): void {
    if (value === "" || value !== session) return;
    [session, farewell] = ["", why];
    if (readSession() === value) writeSession("");
    tell();
  },
  listen(listener: () => void): () => void {
    listeners.add(listener);
    return () => listeners.delete(listener);
  },
};

export const SESSION_ENDED = "Your session has ended. Sign in again to continue.";

/** Follows the other tabs when they sign in or out. */
export function followTabs(): void {
  addEventListener("storage", () => {
    if (readSession() === session) return;
    [session, holder, farewell] = [readSession(), readHolder(), SESSION_ENDED];
    tell();
  });
}
