"""The table of block formats. The names are those of `Format` in crates/ledger."""

from collections.abc import Callable

FIRST, WITH_RESULTS, WITH_NEXT_VIEW, WITH_REFUSALS, WITH_HISTORY = 1, 2, 3, 4, 5
NEWEST = WITH_HISTORY


def _since(first: int) -> Callable[[int], bool]:
    return lambda block_format: block_format >= first


has_results = _since(WITH_RESULTS)
"""A block records what became of each transaction."""
announces_views = _since(WITH_NEXT_VIEW)
"""The last header of a view names the next view."""
has_state_root = _since(WITH_REFUSALS)
"""A header has the root of the state after its block."""
shares_signatures = _since(WITH_REFUSALS)
"""Several single transactions of one sender can share one signature."""
has_atomic_writes = _since(WITH_REFUSALS)
"""The group's part of a parallel write waits for the conditions in its chains."""
proves_history = _since(WITH_HISTORY)
"""A header has the root over all earlier blocks, and anchors and proofs name a view by its summary."""
has_entries = _since(WITH_HISTORY)
"""The state has entries with versions in place of plain values, and a block records each write."""
has_full_quorum = _since(WITH_HISTORY)
"""A certificate needs n - f votes, and not 2f + 1."""
