/** What a check rests on. */
import type { JSX } from "preact";

import { Names } from "../consortium";
import { plural } from "../format";
import type { Report } from "../verify/file";
import { Facts, Foreign, Keys, When } from "./basics";

const LEVELS = {
  fixed: "hashes lead from the anchor to the block, so no party could have forged it",
  extends: "the signers vouch for a ledger that passes through the anchor",
  signed: "the signers follow from the anchor's committee; nothing ties their ledger to the anchor's block",
  owner: "the signers follow from the owner's key",
} as const;

export function Basis({ basis, at }: { basis: NonNullable<Report["basis"]>; at: Report["at"] }): JSX.Element {
  const { level, time, signers, producers, cosigners } = basis;
  return (
    <Facts
      rows={[
        at ? [`Time of block ${at.block}`, <When at={at.time} />] : ["Time of the block", <When at={time} />],
        [
          "Level",
          <>
            <strong>{level}</strong>: {LEVELS[level]}
          </>,
        ],
        [
          "Signed by",
          signers.length === 0 ? (
            "the check needs no signature"
          ) : (
            <>
              {signers.length} of {plural(producers, "producer")}:{" "}
              {/* A name is the node's word, and no part of the proof. */}
              <Names.Provider value={new Map()}>
                <Keys values={signers} own="" />
              </Names.Provider>
            </>
          ),
        ],
        cosigners.length > 0 && ["Cosigned by", <Foreign>{cosigners.join(", ")}</Foreign>],
      ]}
    />
  );
}
