"""Makes the proofs of a batch's items from the proof of one of them, for a reader that knows all payloads."""

from base64 import b64encode
from collections.abc import Sequence
from dataclasses import replace

from .batch import Batch, ItemKeys
from .claim import Claim
from .codec import binary, with_length
from .hashes import Tree
from .keyring import Keyring
from .proof import Proof


class Siblings:
    """The stored items of a batch."""

    def __init__(self, batch: Batch, keys: ItemKeys, payloads: Sequence[bytes]) -> None:
        self._batch, self._keys, self._payloads = batch, keys, payloads
        self._items = keys.seal(payloads)
        self._tree = Tree(self._items)

    @staticmethod
    def of(batch: Batch, payloads: Sequence[bytes], ring: Keyring) -> "Siblings | None":
        """None unless the batch has exactly these payloads, in this order."""
        if batch.count != len(payloads) or not (group_key := ring.get(batch.generation)):
            return None
        found = Siblings(batch, ItemKeys.derive(group_key, batch.sender, batch.nonce), payloads)
        return found if found._tree.root == batch.root else None

    def proof(self, known: Proof, index: int) -> Proof | None:
        """None unless the known proof is of this batch, and its run of results has the item, too."""
        other = known.claim.item
        if not other or not (shown := other.shown) or index not in shown.indices or other.batch != self._batch:
            return None
        path = self._tree.path(index)
        item = index.to_bytes(2) + with_length(self._items[index]) + len(path).to_bytes(4) + b"".join(path)
        claim = shown.leaf + item + shown.run + (1).to_bytes(4) + with_length(self._keys.of(index))
        # The signed root has these payloads, and the run gives all its items one result.
        trx, place = self._batch.fields(index, self._items[index]), shown.first_place + index
        own = shown._replace(length=len(claim))
        found = replace(other, trx=trx, disclosed=self._payloads[index], is_closed=False, place=place, shown=own)
        encoded = b64encode(binary(known.file, "proof")[: -shown.length] + claim).decode()
        return replace(known, claim=Claim(item=found), file=known.file | {"proof": encoded})
