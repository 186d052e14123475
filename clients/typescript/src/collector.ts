/** Gathers concurrent calls of one kind, so that they can share a request. */

/** Milliseconds for which a call waits for others while earlier ones are under way. A lone call waits for nothing. */
const GATHER_MS = 5;
/** Calls in one request: the node's limit for writes. */
const MAX_CALLS = 1024;

interface Gathered<Item, Share> {
  items: Item[];
  size: number;
  resolvers: ((share: Promise<Share | undefined>) => void)[];
}

export class Collector<Item, Share> {
  #open: Gathered<Item, Share> | undefined;
  #running = 0;

  /** `send` gives each of two or more items its share of one request, or `undefined` if it must go alone. */
  constructor(
    private readonly maxSize: number,
    private readonly send: (items: Item[]) => Promise<(Share | undefined)[]>,
  ) {}

  /** Runs `rest` with the item's share. The call is under way until that ends. */
  async run<T>(item: Item, size: number, rest: (share: Share | undefined) => Promise<T>): Promise<T> {
    const share = new Promise<Share | undefined>((resolve) => {
      const gathered = this.#withRoom(size);
      gathered.items.push(item);
      gathered.resolvers.push(resolve);
      gathered.size += size;
    });
    this.#running += 1;
    try {
      return await rest(await share);
    } finally {
      this.#running -= 1;
    }
  }

  #withRoom(size: number): Gathered<Item, Share> {
    const open = this.#open;
    if (open && open.items.length < MAX_CALLS && open.size + size <= this.maxSize) return open;
    const gathered: Gathered<Item, Share> = { items: [], size: 0, resolvers: [] };
    const close = (): void => {
      if (this.#open === gathered) this.#open = undefined;
      const shares = gathered.items.length > 1 ? this.send(gathered.items) : Promise.resolve([]);
      for (const [at, resolve] of gathered.resolvers.entries()) resolve(shares.then((all) => all[at]));
    };
    if (this.#running > 0) setTimeout(close, GATHER_MS);
    else queueMicrotask(close);
    return (this.#open = gathered);
  }
}
