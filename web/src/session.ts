/** Who holds the page's token, and what the page offers to its role. The node decides what a token may do. */
import { createContext } from "preact";
import { useContext } from "preact/hooks";

import { useToken } from "./use";

/** The roles that have each right, the weakest first. */
export const ROLES = {
  write: ["post", "govern", "chain"],
  vote: ["vote", "govern", "chain"],
  govern: ["govern", "chain"],
  peers: ["operate", "chain"],
  metrics: ["monitor", "operate", "chain"],
} satisfies Record<string, string[]>;

export type Right = keyof typeof ROLES;

export interface Holder {
  name: string;
  role: string;
  /** Empty if the role is not for groups. */
  groups: unknown[];
  /** Milliseconds since 1970. */
  until: number;
}

/** What a token says of itself; `undefined` for any other text. */
export function holderOf(token: string): Holder | undefined {
  try {
    const claims = atob((token.split(".")[1] ?? "").replaceAll("-", "+").replaceAll("_", "/"));
    const text = new TextDecoder().decode(Uint8Array.from(claims, (letter) => letter.charCodeAt(0)));
    const { name = "", role, allowGroups: groups = [], exp } = JSON.parse(text) as Record<string, unknown>;
    if (typeof name !== "string" || typeof role !== "string" || !Array.isArray(groups)) return undefined;
    return { name, role, groups, until: 1000 * Number(exp) };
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
  const isForOthers = id !== undefined && holder.groups.length > 0 && !holder.groups.includes(id);
  return holder.role !== "chain" && (isForOthers || !ROLES[right].includes(holder.role));
}

/** Whether the page has a token with which it can try this. */
export function useMay(right: Right, group?: string): boolean {
  const lacks = useLacks(right, group);
  return useToken() !== "" && !lacks;
}
