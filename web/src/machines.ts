/** A node has another member key in each group. This module finds the machines behind such members. */
import type { Unreachable } from "./answers";

/** Groups members by their peer. A member whose peer is not known counts as a machine of its own. */
export function machinesOf<T extends Pick<Unreachable, "peer_id" | "member">>(
  members: readonly T[],
): [T, ...T[]][] {
  const machines = new Map<string, [T, ...T[]]>();
  for (const member of members) {
    const id = member.peer_id ?? member.member;
    const known = machines.get(id);
    if (known) known.push(member);
    else machines.set(id, [member]);
  }
  return [...machines.values()];
}
