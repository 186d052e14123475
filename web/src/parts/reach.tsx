/** Whether a member can be reached, and why not. */
import type { JSX } from "preact";

import type { Member } from "../answers";
import { Foreign, State } from "./basics";

export function Reach({ member, own }: { member: Member | undefined; own: boolean }): JSX.Element {
  if (own) return <State mood="good">this node</State>;
  if (!member) return <State mood="plain">not known</State>;
  if (member.connected) return <State mood="good">connected</State>;
  return (
    <span>
      <State mood={member.role === "member" ? "plain" : "bad"}>not connected</State>{" "}
      <Foreign>{member.message ?? "not known why"}</Foreign>
    </span>
  );
}
