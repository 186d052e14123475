/** Whether a member can be reached, and why not. */
import type { JSX } from "preact";

import type { Member, Peers } from "../answers";
import { useLacks } from "../session";
import { useApi, type Polled } from "../use";
import { Foreign, State } from "./basics";

/** The node's peers, if the reader's role may see them. */
export const usePeers = (): Polled<Peers> => useApi(useLacks("peers") ? undefined : "api/v1/peers", 3000);

export function Reach({ member, own }: { member: Member | undefined; own: boolean }): JSX.Element {
  const lacks = useLacks("peers");
  if (own) return <State mood="good">this node</State>;
  if (!member) return <State mood="plain">{lacks ? "shown to operators" : "not known"}</State>;
  if (member.connected) return <State mood="good">connected</State>;
  return (
    <span>
      <State mood={member.role === "member" ? "plain" : "bad"}>not connected</State>{" "}
      <Foreign>{member.message ?? "not known why"}</Foreign>
    </span>
  );
}
