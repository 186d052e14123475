"""The client of `quorate-lab bench consortium --client`: 256 callers put orders, and verify each receipt."""

import asyncio
import random
import sys
import time

from quorate import aio


async def main(url: str, anchor: str, keys: int, seconds: int) -> None:
    async def put() -> None:
        order = f'{{"qty":500,"status":"ordered","note":"{random.getrandbits(128):060x}"}}'
        assert (await group.put("orders", f"key-{random.randrange(keys):012}", order)).verified

    async def caller() -> int:
        count = 0
        while time.monotonic() < began + seconds:
            await put()
            count += 1
        return count

    async with aio.Client(url) as node:
        group = node.group(anchor)
        await put()
        began = time.monotonic()
        print(sum(await asyncio.gather(*(caller() for _ in range(256)))) / (time.monotonic() - began))


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:3], *map(int, sys.argv[3:])))
