"""The view chain, which leads from the seed to the committee of each block.

The verifier does not derive a committee's joint BLS key, which signs no block. So for a change by the owner it takes
the committee from the signed transaction that the old committee has certified, and not from the header's digest.
"""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from .block import ZEROS, Certificate, Header, Inclusion
from .codec import Reader, require, to_base64url, to_text, uuid_bytes
from .hashes import hash_fields, sha256
from .keys import is_view_key, member_signed, view_signed
from .proto import Message, Payload
from .seed import PROTOCOLS, Seed
from .trx import CONSENSUS, Trx, decrypt

_SUCCESS = 0
_FIRST_FORMAT = {"poa": 1, "bft": 3}


@dataclass(frozen=True)
class View:
    group: str
    number: int
    protocol: str
    format: int
    producers: list[tuple[str, bytes]]
    """Member and view key of each producer, in committee order."""
    parent: tuple[int, bytes]
    """Number and hash of the block that ended the view before."""
    nonce: int

    def certify(self, header: Header, certificate: Certificate) -> None:
        """Checks that 2f + 1 producers of this view have signed a header."""
        block = f"block {header.id}"
        require(header.group == self.group, f"{block} belongs to another group")
        fits = (header.view, header.format) == (self.number, self.format) and header.id > self.parent[0]
        require(fits, f"{block} lies outside view {self.number}")
        follows = header.id > self.parent[0] + 1 or header.previous == self.parent[1]
        require(follows, f"{block} does not follow the block before view {self.number}")
        same = (certificate.view, certificate.id, certificate.hash) == (header.view, header.id, header.hash)
        require(same, f"{block}: the certificate is of another block")
        places, needed = [place for place, _ in certificate.votes], 2 * ((len(self.producers) - 1) // 3) + 1
        require(places == sorted(set(places)), f"{block}: its signers are repeated or not in order")
        require(len(places) >= max(needed, 1), f"{block}: {len(places)} signatures of {needed} needed")
        require(places[-1] < len(self.producers), f"{block}: a signer is not in the committee")
        for place, signature in certificate.votes:
            member, key = self.producers[place]
            signed = view_signed(key, "quorate.block-vote.v1", header.hash, signature)
            require(signed, f"{block}: the signature of producer {member} is wrong")
        signed = member_signed(self.producers[places[0]][0], header.hash, certificate.producer_sign)
        require(signed, f"{block}: the member signature of its first signer is wrong")


def certify(views: list[View], header: Header, certificate: Certificate) -> None:
    """Checks a header against the view that made it. A view certifies no block after its last one."""
    require(header.view < len(views), f"the view chain has no view {header.view}, which made the block")
    views[header.view].certify(header, certificate)
    if header.view + 1 < len(views):
        last = views[header.view + 1].parent
        require(
            header.id < last[0] or (header.id, header.hash) == last,
            f"block {header.id} lies outside view {header.view}",
        )


def ends_view(header: Header, trxs: Sequence[Trx], seed: Seed) -> bool:
    """Whether a certified block is the last of its view. Before format 3, only the owner's change in it shows that."""
    if header.format >= 3:
        return header.next_view != ZEROS
    bundles = (decrypt(seed.cipher, trx.data) for trx in trxs if trx.type == CONSENSUS)
    return any(bundle and Payload(bundle).choice(1) == _SUCCESS for bundle in bundles)


def _check_signed(message: Message, signer: str, hash_field: int, sign_field: int) -> None:
    digest = sha256(message.without(hash_field, sign_field))
    holds = digest == message.data(hash_field) and member_signed(signer, digest, message.data(sign_field))
    require(holds, f"a change of the consensus is not signed by {signer!r}")


class Change:
    """A successful change of the consensus: the owner's request, and the signed responses of all participants."""

    def __init__(self, encoded: bytes, seed: Seed) -> None:
        bundle = Message(encoded, "the proof of a change")
        result, request = bundle.number(1), bundle.message(2)
        group, sender, contract = request.text(2), request.text(11), request.message(10)
        require(result == _SUCCESS, "a change of the consensus has not succeeded")
        require((group, sender) == (seed.group, seed.owner), "a change of the consensus is not by the group's owner")
        _check_signed(request, seed.owner, hash_field=12, sign_field=13)
        self.group = group
        self.nonce = request.number(3)
        self.members = [to_text(key, "a producer's key") for key in request.repeated(4)]
        self.protocol, version = contract.text(4), contract.text(5)
        self.asked_format = int(version) if re.fullmatch(r"\+?[0-9]{1,9}", version) and int(version) < 256 else 0
        self.view_keys: dict[str, bytes] = {}
        self.known_format = 255
        for response in (Message(data, "a response") for data in bundle.repeated(3)):
            identifier, sender, answered = uuid_bytes(response.text(1)), response.text(3), response.data(4)
            require(answered == request.encoded and sender not in self.view_keys, "a response does not fit its request")
            _check_signed(response, sender, hash_field=5, sign_field=6)
            self.view_keys[sender] = response.message(16).data(1)
            # The first byte of a UUID of version 8 is the newest format that the participant knows.
            self.known_format = min(self.known_format, max(identifier[0], 1) if identifier[6] >> 4 == 8 else 1)
        require(set(self.view_keys) == {*self.members, seed.owner}, "a participant of a change has not answered")
        named = [member.encode() for member in self.view_keys]
        require(named == bundle.repeated(5), "a change names others than those who have answered")

    def view(self, before: View | None, parent: tuple[int, bytes]) -> View:
        """The view that the change makes."""
        producers = [(member, self.view_keys[member]) for member in self.members]
        keys = {key for _, key in producers if is_view_key(key)}
        require(keys and len(keys) == len(producers), "a producer brings a wrong key")
        protocol = self.protocol if self.protocol in _FIRST_FORMAT else before.protocol if before else "poa"
        if before:
            wanted = max(before.format, min(self.known_format, self.asked_format or self.known_format))
        else:
            wanted = self.asked_format
        number = before.number + 1 if before else 0
        return View(self.group, number, protocol, max(wanted, _FIRST_FORMAT[protocol]), producers, parent, self.nonce)


def _after_change(reader: Reader, before: View, seed: Seed) -> View:
    bundle, receipt = reader.string(), Inclusion(reader)
    header, trx = receipt.header, receipt.trx
    before.certify(header, receipt.certificate)
    carries = (trx.type, trx.sender) == (CONSENSUS, seed.owner) and decrypt(seed.cipher, trx.data) == bundle
    require(carries, "the transaction of a link is not the owner's change of the consensus")
    require(header.format < 3 or header.next_view != ZEROS, f"block {header.id} does not end its view")
    change = Change(bundle, seed)
    require(change.nonce > before.nonce, "a change is older than the view before it")
    return change.view(before, (header.id, header.hash))


def _after_succession(reader: Reader, before: View) -> View:
    header = Header(reader)
    before.certify(header, Certificate(reader))
    start = reader.at
    group, number, protocol, block_format = reader.uuid(), reader.number(8), reader.number(1), reader.number(1)
    producers = reader.many(lambda: (to_base64url(reader.raw(33)), reader.digest()))
    _key_material, _interval, _first_epoch = reader.string(), reader.number(8), reader.number(8)
    front = reader.since(start)
    parent = reader.number(8), reader.digest()
    start = reader.at
    _request, nonce, _trx = reader.string(), reader.number(8), reader.string()
    # The header has the digest of the view in encoding 2, with zeros as its parent.
    announced = hash_fields("quorate.view.v1", b"\2" + front + bytes(8) + ZEROS + reader.since(start))
    require(header.next_view == announced, f"block {header.id} announces another view")
    follows = (group, number, nonce, parent) == (
        before.group,
        before.number + 1,
        before.nonce,
        (header.id, header.hash),
    )
    require(
        follows and before.protocol == PROTOCOLS.get(protocol) == "bft",
        f"view {before.number} cannot have made the next",
    )
    return View(group, number, "bft", block_format, producers, parent, nonce)


def check_chain(data: bytes, seed: Seed) -> list[View]:
    """Checks a view chain from the seed on, and returns its views."""
    reader = Reader(data, "the view chain", 3)
    require(reader.raw(len(seed.genesis)) == seed.genesis, "the view chain belongs to another group")
    first = Change(reader.string(), seed)
    require(
        first.members == [seed.owner] and first.nonce == 0, "the genesis proof does not make the owner the producer"
    )
    require(reader.digest() == seed.cipher, "the view chain has another cipher key than the seed")
    views = [first.view(None, (0, seed.genesis_hash))]
    for _ in range(reader.number(4)):
        kind = reader.number(1) if reader.version >= 3 else 0
        reader.require(kind <= 1, "a link has an unknown kind")
        views.append(_after_succession(reader, views[-1]) if kind else _after_change(reader, views[-1], seed))
    reader.finish()
    return views
