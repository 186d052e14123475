/**
 * What a transaction says, decrypted here with the group's cipher key. Posts of private groups open only with the key
 * of a member, which the node keeps to itself, so the node is asked for them.
 */
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";

import type { Group, Trx } from "../answers";
import { path } from "../api";
import { bytes } from "../format";
import { indented } from "../post";
import { fromBase64, fromHex } from "../verify/bytes";
import { openPayload } from "../verify/trx";
import { useApi } from "../use";
import { Foreign, Trouble } from "./basics";

/** Longer texts are cut in lists. */
const BRIEF = 140;

function read(trx: Trx, cipher: string): { text?: string; size: number } {
  const sealed = fromBase64(trx.Data ?? "", "the data");
  try {
    const data = openPayload(fromHex(cipher, "the cipher key"), sealed);
    if (!data) return { size: sealed.length };
    // Posts are JSON; everything else is for programs.
    if ((trx.Type ?? 0) !== 0) return { size: data.length };
    return { size: data.length, text: new TextDecoder().decode(data) };
  } catch {
    return { size: sealed.length };
  }
}

/** The text of a note, if a post is one; else its JSON. */
export function saying(text: string): string {
  try {
    const { object } = JSON.parse(text) as { object?: { content?: unknown } };
    return typeof object?.content === "string" ? object.content : text;
  } catch {
    return text;
  }
}

function Whole({ text }: { text: string }): JSX.Element {
  return (
    <pre class="payload">
      <Foreign>{indented(text)}</Foreign>
    </pre>
  );
}

/** A post of a private group, if the node can read it. */
function PrivatePost({ trx }: { trx: Trx }): JSX.Element {
  const from = path`app/api/v1/group/${trx.GroupId}/content?num=1&include_start_trx=true&start_trx=${trx.TrxId}`;
  const { data, problem } = useApi<Trx[]>(from);
  const post = data?.find(({ TrxId }) => TrxId === trx.TrxId);
  if (problem) return <Trouble problem={problem} />;
  if (!post) return <p class="note">Asking the node…</p>;
  if (post.Unreadable) return <p class="note">This post is encrypted to other members of the group.</p>;
  return <Whole text={new TextDecoder().decode(fromBase64(post.Data ?? "", "the data"))} />;
}

interface PayloadProps {
  trx: Trx;
  group: Group;
  brief?: boolean;
}

export function Payload({ trx, group, brief }: PayloadProps): JSX.Element {
  const cipher = group.cipher_key;
  const { text, size } = useMemo(() => read(trx, cipher), [trx, cipher]);
  if (group.encryption_type === "PRIVATE" && (trx.Type ?? 0) === 0) {
    return brief ? <span class="small">encrypted to users</span> : <PrivatePost trx={trx} />;
  }
  if (text === undefined) return <span class="small">{bytes(size)} of binary data</span>;
  if (!brief) return <Whole text={text} />;
  const said = saying(text);
  return <Foreign>{said.length > BRIEF ? `${said.slice(0, BRIEF)}…` : said}</Foreign>;
}
