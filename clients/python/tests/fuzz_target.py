"""The fuzz target of the verifier; see docs/develop/fuzzing.md.

The verifier may only raise VerificationFailed. The fuzzer has no key, so whatever holds must say what the golden file
says.
"""

import base64
import json
import zlib
from functools import cache
from pathlib import Path

from quorate import VerificationFailed
from quorate.verify.block import Certificate, Header, read_block, read_certificate, read_receipt, read_writes
from quorate.verify.codec import Reader, binary
from quorate.verify.maps import open_value, writes_of
from quorate.verify.seed import read_seed
from quorate.verify.service import Entry, check_receipt
from quorate.verify.trx import Trx, decrypt
from quorate.verify.value import ValueProof
from quorate.verify.views import Change, certify, read_chain

ROOT = Path(__file__).resolve().parents[3]


@cache
def text(name):
    return (ROOT / "web" / "tests" / "files" / name).read_text()


def part(name, field):
    return binary(json.loads(text(f"{name}.json")), field)


@cache
def vectors(name):
    return json.loads((ROOT / "vectors" / f"{name}.json").read_text())


@cache
def views(name):
    return read_chain(part(name, "views"), read_seed(text(f"{name.split('/')[0]}/seed.txt"))).views


def block(data):
    read = read_block(data)
    certify(views("poa/block"), read.header, read_certificate(part("poa/block", "certificate")))
    assert data == part("poa/block", "block")


def certificate(data):
    certify(views("poa/block"), read_block(part("poa/block", "block")).header, read_certificate(data))


def receipt(data):
    read = read_receipt(data)
    certify(views("poa/receipt"), read.header, read.certificate)
    assert read.trx.id == read_receipt(part("poa/receipt", "receipt")).trx.id


def written(data):
    def read(data):
        reader = Reader(data, "the proof", 2)
        header, certificate = Header(reader), Certificate(reader)
        rows = read_writes(reader, header)
        certify(views("para/final"), header, certificate)
        return rows

    assert read(data) == read(part("para/final", "written"))


def value(data):
    proof = ValueProof(data)
    open_value(bytes(32), proof.map, proof.key, proof.value or b"")


def chain(data):
    found = read_chain(data, read_seed(text("bft/seed.txt"))).views
    assert found == views("bft/block")[: len(found)]


def transaction(data):
    trx = Trx(data)
    writes_of(trx, bytes(32))
    trx.check(trx.group, 4)


def change(data):
    seed = read_seed(vectors("quorum")["seed_url"]["input"])
    Change(data, seed.group, seed.owner)


def seed(data):
    assert read_seed(data.decode(errors="replace")).genesis_hash == read_seed(text("poa/seed.txt")).genesis_hash


def service_receipt(data):
    try:
        parsed = json.loads(data)
    except (ValueError, RecursionError):
        return
    root = check_receipt(parsed, text("cft/service.pem")).root
    assert root == check_receipt(json.loads(text("cft/receipt.json")), text("cft/service.pem")).root


def node_certificate(der):
    pem = f"-----BEGIN CERTIFICATE-----\n{base64.encodebytes(der).decode()}-----END CERTIFICATE-----\n"
    check_receipt(json.loads(text("cft/receipt.json")) | {"cert": pem}, text("cft/service.pem"))


def endorsement(der):
    """The certificate stands where the verifier reads an issuer's extensions."""
    pem = f"-----BEGIN CERTIFICATE-----\n{base64.encodebytes(der).decode()}-----END CERTIFICATE-----\n"
    check_receipt(json.loads(text("cft/receipt.json")), pem)


def der_of(pem):
    return base64.b64decode("".join(pem.splitlines()[1:-1]))


def quorum_change():
    golden = vectors("quorum")
    return decrypt(read_seed(golden["seed_url"]["input"]).cipher, binary(golden["consensus_trx"]["json"], "Data"))


# The first byte of an input selects the case. New cases go to the end, so that stored inputs keep their meaning.
CASES = [
    (block, [part("poa/block", "block")]),
    (certificate, [part("poa/block", "certificate")]),
    (receipt, [part("poa/receipt", "receipt")]),
    (written, [part("para/final", "written")]),
    (value, [binary(case, "proof") for case in vectors("value-proofs")["valid"]]),
    (chain, [part("bft/block", "views")]),
    (transaction, [bytes.fromhex(trx) for trx in vectors("batch-signatures")["trxs"]]),
    (change, [quorum_change()]),
    (seed, [text("poa/seed.txt").encode()]),
    (service_receipt, [text("cft/receipt.json").encode()]),
    (node_certificate, [der_of(json.loads(text("cft/receipt.json"))["cert"])]),
    (endorsement, [der_of(text("cft/service.pem"))]),
    (Entry, [part("cft/write", "entry")]),
]


def fuzz(data):
    """Runs one input, and raises if the verifier crashes or accepts a changed file."""
    if data and data[0] < len(CASES):
        try:
            CASES[data[0]][0](data[1:])
        except VerificationFailed:
            pass


def inputs():
    """The seeds, and the committed corpus."""
    for number, (_, seeds) in enumerate(CASES):
        yield from (bytes([number]) + one for one in seeds)
    packed = Path(__file__).with_name("fuzz_corpus.deflate").read_bytes()
    reader = Reader(zlib.decompress(packed, wbits=-zlib.MAX_WBITS), "the corpus")
    while reader.left:
        yield reader.string()
