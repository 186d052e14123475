"""Makes the proofs of a batch's items from the proof of one of them, for a reader that knows all payloads."""

from base64 import b64encode
from collections.abc import Sequence
from dataclasses import replace

from .batch import Batch, ItemKeys
from .claim import Claim
from .codec import Reader, binary, with_length
from .hashes import Tree
from .items import read_item
from .keyring import Keyring
from .proof import Proof


class Siblings:
    """The stored items of a batch."""

    def __init__(self, batch: Batch, keys: ItemKeys, payloads: Sequence[bytes], ring: Keyring) -> None:
        self._batch, self._keys, self._ring = batch, keys, ring
        self._items = keys.seal(payloads)
        self._tree = Tree(self._items)

    @staticmethod
    def of(batch: Batch, payloads: Sequence[bytes], ring: Keyring) -> "Siblings | None":
        """None unless the batch has exactly these payloads, in this order."""
        if batch.count != len(payloads) or not (group_key := ring.get(batch.generation)):
            return None
        found = Siblings(batch, ItemKeys.derive(group_key, batch.sender, batch.nonce), payloads, ring)
        return found if found._tree.root == batch.root else None

    def proof(self, known: Proof, index: int) -> Proof | None:
        """None unless the known proof is of this batch, and its run of results has the item, too."""
        shown = known.claim.item and known.claim.item.shown
        if not shown or index not in shown.indices or not known.claim.item or known.claim.item.batch != self._batch:
            return None
        path = self._tree.path(index)
        item = index.to_bytes(2) + with_length(self._items[index]) + len(path).to_bytes(4) + b"".join(path)
        claim = shown.leaf + item + shown.run + (1).to_bytes(4) + with_length(self._keys.of(index))
        # The verifier reads the new claim like one from a node, so a mistake here cannot pass for a proof.
        found = read_item(Reader(claim, "the proof"), known.block, self._ring)
        encoded = b64encode(binary(known.file, "proof")[: -shown.length] + claim).decode()
        return replace(known, claim=Claim(item=found), file=known.file | {"proof": encoded})
