/** Who holds the page's token, and what the page offers to its role. The node decides what a token may do. */
import { createContext } from "preact";
import { useContext } from "preact/hooks";

import { token as current, type Holder } from "./token";
import { useToken } from "./use";
import { fromBase64Url, toText } from "#verify/bytes";

/** The roles that have each right, the weakest first. */
export const ROLES = {
  write: ["post", "govern", "chain"],
  vote: ["vote", "govern", "chain"],
  govern: ["govern", "chain"],
  peers: ["operate", "chain"],
  metrics: ["monitor", "operate", "chain"],
} satisfies Record<string, string[]>;

export type Right = keyof typeof ROLES;

/** What the node has said of a person's token, or a local token says of itself; `undefined` for any other text. */
export function holderOf(token: string): Holder | undefined {
  const person = current.personOf(token);
  if (person) return person;
  try {
    const text = toText(fromBase64Url(token.split(".")[1] ?? "", "the token"), "the token");
    const { name = "", role, allowGroups: groups = [], exp } = JSON.parse(text) as Record<string, unknown>;
    if (typeof name !== "string" || typeof role !== "string" || !Array.isArray(groups)) return undefined;
    return { name, roles: [{ role, groups }], until: 1000 * Number(exp) };
  } catch {
    return undefined;
  }
}

/** The id of the group whose pages are open. */
export const OpenGroupId = createContext<string | undefined>(undefined);

/** Whether the page has a token that is too weak for this. */
export function useLacks(right: Right, group?: string): boolean {
  const [holder, open] = [holderOf(useToken()), useContext(OpenGroupId)];
  if (!holder) return false;
  const id = group ?? open;
  return !holder.roles.some(({ role, groups }) => {
    const isForOthers = id !== undefined && groups.length > 0 && !groups.includes(id);
    return role === "chain" || (!isForOthers && ROLES[right].includes(role));
  });
}

/** Whether the page has a token with which it can try this. */
export function useMay(right: Right, group?: string): boolean {
  const lacks = useLacks(right, group);
  return useToken() !== "" && !lacks;
}
