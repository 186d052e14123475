"""How the client follows blocks of formats 1 to 4, and how a seed without an anchor leads to its first proof.

Only `BlockLedger` uses these names. A client that has an anchor of a group that began with format 5 needs none of them.
"""

from .committees import Committees
from .reads import claimed_post, head, place_of, step

__all__ = ["Committees", "claimed_post", "head", "place_of", "step"]
