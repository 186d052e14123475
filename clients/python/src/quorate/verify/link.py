"""The certificates of block format 5, and the links by which a proof leads from one view to the next."""

from dataclasses import replace
from typing import NamedTuple

from ..errors import VerificationFailed
from .anchor import Anchor
from .block import Certificate, Header, Votes, read_votes
from .codec import Reader, require, to_base64url
from .hashes import hash_in
from .keys import SIGNATURE, key_signed
from .trust import Trust
from .view import View, read_summary, read_view, require_passes
from .views import OwnersLink

_SUMMARY, _ANNOUNCED, _BY_OWNER = range(3)


def require_may_end(header: Header, anchor: Anchor | None) -> None:
    """The anchor's view is in force at least up to the anchor's head."""
    require(not anchor or header.id >= anchor.head, f"block {header.id} ends a view in another history than the anchor")
    require_passes(header, anchor)


class _Takeover:
    """The owners' signatures, which replace the votes of a silent producer."""

    def __init__(self, reader: Reader) -> None:
        self._base, self._base_votes, start = Header(reader), read_votes(reader), reader.at
        self._threshold, self._owners = reader.number(2), reader.many(lambda: reader.raw(33))
        self._record = reader.since(start)
        self._signatures = reader.many(lambda: (reader.number(2), reader.raw(SIGNATURE)))

    def owners(self, header: Header, view: View, trust: Trust) -> tuple[str, ...]:
        base, what = self._base, f"the takeover at block {header.id}"
        if not trust.allow_takeover:
            raise VerificationFailed(
                f"the owners have ended view {view.number} without all of its producers",
                "get a later anchor from a party that you trust, or pass allow_takeover=True to trust the owners",
            )
        require(len(view.producers) in (2, 3), f"{what} is of a view that has not two or three producers")
        require_may_end(base, trust.anchor)
        if (base.id, base.hash) != view.parent or self._base_votes:
            view.voters(base, self._base_votes)
        require(header.id - base.id in (1, 2), f"{what} is too far from its base")
        require(hash_in("owners", self._record) == base.owners, f"{what} has other owners than its base")
        places = [place for place, _ in self._signatures]
        enough = len(places) >= (self._threshold or len(self._owners) // 2 + 1)
        require(enough and places == sorted(set(places)) and places[-1] < len(self._owners), f"{what} lacks owners")
        digest = hash_in("takeover", base.hash, header.hash)
        signed = all(key_signed(self._owners[place], digest, signature) for place, signature in self._signatures)
        require(signed, f"{what} is not signed by its owners")
        return tuple(to_base64url(self._owners[place]) for place in places)


class Signatures(NamedTuple):
    """A certificate of format 5."""

    votes: Votes
    takeover: _Takeover | None


def read_signatures(reader: Reader) -> Signatures:
    is_takeover = reader.tag("a certificate", 0, 1)
    return Signatures(read_votes(reader), _Takeover(reader) if is_takeover else None)


class Link:
    def __init__(self, reader: Reader) -> None:
        self._certificate: Signatures | Certificate
        self._made: View | OwnersLink
        kind = reader.tag("a link", _SUMMARY, _ANNOUNCED, _BY_OWNER)
        if kind == _SUMMARY:
            self.header, self._certificate, self._made = Header(reader), read_signatures(reader), read_summary(reader)
            return
        old = Reader(reader.string(), "a link", 2)
        if kind == _ANNOUNCED:
            self.header, self._certificate, self._made = Header(old), Certificate(old), read_view(old)
        else:
            self._made = OwnersLink(old)
            self.header = self._made.header
        old.require((self.header.format >= 3) == (kind == _ANNOUNCED), "its kind is not that of its block format")
        old.finish()

    def view(self, before: View) -> View:
        """The view that the link makes, not checked."""
        return self._made if isinstance(self._made, View) else self._made.view(before)

    def follow(self, before: View, trust: Trust) -> tuple[View, tuple[str, ...]]:
        """The next view, and the owners that have signed if the link is a takeover."""
        header, owners = self.header, tuple[str, ...]()
        require_may_end(header, trust.anchor)
        if isinstance(self._made, OwnersLink):
            if not trust.seed:
                raise VerificationFailed(
                    f"view {before.number} has block format 1 or 2, and only the seed can check its end",
                    "pass the seed, or a later anchor",
                )
            return self._made.checked(before, trust.seed), owners
        if isinstance(self._certificate, Certificate):
            signers = before.certify(header, self._certificate)
        else:
            votes, takeover = self._certificate
            owners = takeover.owners(header, before, trust) if takeover else ()
            signers = before.voters(header, votes, 1 if takeover else None)
        self._made.require_made_by(header, before)
        return replace(self._made, parent_signers=len(signers)), owners
