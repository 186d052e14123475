"""The proof files with a view chain, and those of `cft` groups, checked from a seed or an anchor."""

from dataclasses import replace
from typing import Any

from ..errors import VerificationFailed
from .anchor import Kind
from .basis import ONE_NODE, OWNER, Basis
from .block import FORMAT_WITH_HISTORY, Certificate, Header, Row, read_receipt, reader_with_history
from .claim import Claim, opened
from .codec import binary, member, require
from .items import Item
from .keyring import Keyring
from .member_receipt import MemberReceipt
from .proof import Proof
from .service import Entry, check_receipt, fingerprint, hands_over, is_founded
from .trust import Trust
from .value import ValueProof
from .views import basis_of, certify, read_chain, require_anchor

_VALUE, _RECEIPT, WRITE = "quorate.value.v1", "quorate.receipt.v1", "quorate.write.v1"
WITH_VIEWS = (_VALUE, _RECEIPT)
_MAX_RECOVERIES = 100


def _read_receipt(data: bytes, cipher: bytes, has_history: bool) -> tuple[Header, Certificate, Item]:
    if not has_history:
        old = read_receipt(data)
        return old.header, old.certificate, Item(old.trx, old.status, cipher)
    reader = reader_with_history(data, "the receipt")
    receipt = MemberReceipt(reader, Keyring(cipher))
    reader.finish()
    return receipt.header, receipt.certificate, receipt.item


def read_with_views(file: dict[str, Any], trust: Trust) -> Proof:
    trust.require_no_witnesses()
    encoded = binary(file, "proof" if file["kind"] == _VALUE else "receipt")
    has_history = encoded[:1] == bytes([FORMAT_WITH_HISTORY])
    anchor, chain = trust.anchor, read_chain(binary(file, "views"), trust.seed, is_whole=has_history)
    views, cipher = chain.views, chain.cipher
    if file["kind"] == _VALUE:
        value = ValueProof(encoded)
        header, certificate = value.header, value.certificate
        claim = Claim([opened(Row(value.map, value.key, value.value), cipher)])
    else:
        header, certificate, item = _read_receipt(encoded, cipher, has_history)
        claim = Claim(item=item)
        require(file.get("trx_id") in (None, item.trx.id), "the file names another transaction than its receipt")
    require(header.group == trust.group, f"block {header.id} belongs to another group")
    require(file.get("group_id") in (None, header.group), "the file names another group than its proof")
    if anchor:
        require_anchor(views, anchor)
    basis = basis_of(views, header, certify(views, header, certificate), [anchor] if anchor else [])
    if anchor and basis.level == "owner" and not (trust.seed and anchor.kind == Kind.WHOLE_VIEW):
        raise VerificationFailed(
            f"block {header.id} is of a committee before the anchor's, for which the anchor does not vouch",
            "ask for a new proof, or use an anchor from the time of the block",
        )
    return Proof(header, basis, claim, None, None, None, file)


def _service(file: dict[str, Any], trust: Trust, given: str | None) -> tuple[str, Basis]:
    """The certificate that checks a file's receipt."""
    anchor, seed = trust.anchor, trust.seed
    require(anchor.kind == Kind.SERVICE if anchor else seed and seed.protocol == "cft", "the file is of a cft group")
    signed = Basis("signed", warnings=(ONE_NODE,), anchor=str(anchor) if anchor else None)
    if given and (not anchor or fingerprint(given.strip()) == anchor.view_digest):
        return given.strip(), signed
    if "lineage" not in file:
        raise VerificationFailed("the file has no certificate of its service", "pass it as service_certificate")
    lineage = file["lineage"]
    way, handovers = list(map(str, member(lineage, "certificates", list))), member(lineage, "handovers", list)
    require(len(way) == len(handovers) + 1 <= _MAX_RECOVERIES, "the file's lineage is damaged")
    if anchor:
        roots = [at for at, certificate in enumerate(way) if fingerprint(certificate) == anchor.view_digest]
    else:
        roots = [0] if seed and is_founded(seed, way[0], binary(lineage, "owner_signature")) else []
    steps = range(roots[-1], len(handovers)) if roots else ()
    leads = roots and all(
        hands_over(way[at], way[at + 1], binary({"handover": handovers[at]}, "handover")) for at in steps
    )
    require(
        leads and (given or way[-1]).split() == way[-1].split(), "no chain of signatures leads to the file's service"
    )
    return way[-1], signed if anchor else Basis("owner", warnings=(OWNER, ONE_NODE))


def read_write(file: dict[str, Any], trust: Trust, certificate: str | None) -> tuple[Entry, Row, Basis]:
    trust.require_no_witnesses()
    service, basis = _service(file, trust, certificate)
    entry, receipt = Entry(binary(file, "entry")), check_receipt(member(file, "receipt", dict), service)
    require(receipt.leaf == entry.leaf, "the receipt is of another entry")
    rows = [row for row in entry.rows if row[:2] == (member(file, "map", str), binary(file, "key"))]
    require(rows and file.get("group_id") in (None, trust.group), "the proof is of another key")
    return entry, rows[0], replace(basis, signers=(receipt.node,))
