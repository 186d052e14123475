/** The view chain, which proves the blocks of formats 1 to 4 to a client with the seed. */
import type { Anchor } from "#verify/anchor";
import type { Header } from "#verify/block";
import { fromBase64, same } from "#verify/bytes";
import { certifies, withinView, type Certificate } from "#verify/certificate";
import { checkViews, passageOf, standingIn, type Passage, type Views } from "#verify/legacy/chained";
import type { WholeView } from "#verify/legacy/view";
import { anchorAt, checkAnchoredView, type Standing, type Trust } from "#verify/trust";

import { ensure, verifying } from "../answer.js";
import { except, Shared, type Call } from "../call.js";
import { NodeError, StaleAnswer } from "../errors.js";

const isSameView = (one: WholeView, other: WholeView): boolean =>
  same(one.parent.hash, other.parent.hash) && same(one.keyMaterial, other.keyMaterial);

interface Certified {
  header: Header;
  certificate: Certificate;
  /** Whether the block is the last of its view. */
  endsView: boolean;
}

export class ViewChain {
  /** As the node has encoded it. */
  #encoded: string | undefined;
  #checked: Views | undefined;
  #passage: Passage | undefined;
  readonly #fetching = new Shared();
  readonly #lastBlocks = new Map<number, number>();

  /** The chain must have the views of all `anchors`. Results rest on that of `trust`. */
  constructor(
    private readonly path: string,
    private readonly trust: Trust,
    private readonly anchors: readonly Anchor[],
  ) {}

  get views(): WholeView[] {
    return this.#checked?.views ?? [];
  }

  async fetch(call: Call): Promise<void> {
    const answer = await call.get(`${this.path}/views`).catch(except(403));
    const hint = "verification requires a member's token: `quorate token create ... --member KEY`";
    if (!answer) throw new NodeError("the token may not read the group's view chain", hint, 403, "forbidden");
    this.#take(answer.text("encoded"));
  }

  /** Checks a chain that the node has sent, and keeps it unless it is shorter than the known one. */
  #take(encoded: string): void {
    if (encoded === this.#encoded) return;
    const checked = verifying(() => checkViews(fromBase64(encoded, "the view chain"), this.trust));
    const { views } = checked;
    ensure(
      views.every((view, at) => isSameView(view, this.views[at] ?? view)),
      "the view chain contradicts an earlier one",
    );
    for (const anchor of this.anchors) {
      const view = views[Number(anchor.view)];
      if (view) verifying(() => checkAnchoredView(anchor, view));
    }
    if (views.length >= this.views.length)
      [this.#checked, this.#passage, this.#encoded] = [checked, undefined, encoded];
  }

  async #reach(call: Call, view: number): Promise<WholeView | undefined> {
    await this.#fetching.fetch(
      call,
      () => view >= this.views.length,
      () => this.fetch(call),
    );
    return this.views[view];
  }

  /** A chain that ends before a view that the client knows of would let a former committee certify any height. */
  async require(call: Call, number: number, anchor?: Anchor): Promise<void> {
    const view = await this.#reach(call, number);
    if (!view) throw new StaleAnswer(`the view chain is missing view ${number}, which was verified before`);
    if (anchor) verifying(() => checkAnchoredView(anchor, view));
  }

  /** Checks a block against the view that has made it, in a chain that has the view `newest`. Returns the block's anchor. */
  async certify(call: Call, certified: Certified, newest: number): Promise<{ anchor: Anchor; standing: Standing }> {
    const { header, certificate, endsView } = certified;
    const [number, block] = [Number(header.view), Number(header.id)];
    await this.require(call, newest);
    const view = await this.#reach(call, number);
    ensure(view, `the view chain has no view ${number}, which made the block`);
    verifying(() => certifies(certificate, header, view));
    const next = endsView ? await this.#reach(call, number + 1) : this.views[number + 1];
    const standing = verifying(() => {
      withinView(header, view, next);
      this.#passage ??= this.#checked && passageOf(this.#checked, this.trust);
      return this.#passage && standingIn(this.#passage, header, certificate);
    });
    ensure(
      standing && block <= (this.#lastBlocks.get(number) ?? block),
      `view ${number} has ended before block ${block}`,
    );
    if (endsView) this.#lastBlocks.set(number, block);
    return { anchor: anchorAt(header, next?.parent.id === header.id ? next : view), standing };
  }
}
