"""The client with the forged files that all verifiers share; see vectors/forged/README.md. It needs no node."""

import base64
import json
import unittest
from dataclasses import replace
from functools import reduce
from pathlib import Path

from quorate import VerificationFailed, check_proof
from quorate._blocks import BlockLedger
from quorate._ledger import Frame
from quorate._service import ServiceLedger
from quorate._waits import THREADS
from quorate.verify._legacy.block import Certificate, read_any_header, read_block, read_writes
from quorate.verify._legacy.views import certify, read_chain
from quorate.verify.codec import Reader, binary
from quorate.verify.seed import read_seed
from quorate.verify.service import Entry, check_receipt
from quorate.verify.trust import Trust

FOLDER = Path(__file__).resolve().parents[3] / "vectors" / "forged"
NOT_READ = {"change", "fork", "state", "cft-cose", "cft-fork", "cft-final"}
"""Files for which the client has no use. It also reads no ledger files."""
NOT_TAKEN = ("/group_id", "/trx_id", "/title", "/height")
"""Fields of `poa` and `bft` files that a node's answers lack. The client knows them from its own question."""


def load(name):
    return json.loads((FOLDER / f"{name}.json").read_text())


def edited(file, edits):
    root = {"": json.loads(json.dumps(file))}
    for edit in edits:
        *path, last = [int(part) if part.isdecimal() else part for part in edit["at"].split("/")]
        parent = reduce(lambda value, part: value[part], path, root)
        if "splice" in edit:
            (offset, length, new), old = edit["splice"], base64.b64decode(parent[last])
            parent[last] = base64.b64encode(old[:offset] + base64.b64decode(new) + old[offset + length :]).decode()
        else:
            parent[last] = edit["set"]
    return root[""]


class Answers:
    """Stands in for a node: the answer to each path that ends with a name."""

    waits = THREADS

    def __init__(self, **answers):
        self.answers = answers

    def get(self, path, *_):
        return next(answer for name, answer in self.answers.items() if path.endswith(name))

    def attempts(self):
        yield


def blocks(vector, file):
    seed = read_seed(vector["seed"])
    return BlockLedger(Answers(views={"encoded": file["views"]}), Trust(seed.group, seed), False, None)


def place(position):
    view, rest = str(position).split("~")[0].split(".")
    return {"view": int(view), "block_id": int(rest.split("@")[0]), "block_hash": rest.split("@")[1]}


def encoded(text):
    return None if text is None else base64.b64encode(text.encode()).decode()


def shown(value):
    text = None if value.value is None else value.value.decode()
    return {"map": value.map, "key": value.key.decode(), "present": text is not None, "value": text}


def block(vector, file):
    step = blocks(vector, file).verifier()(Frame(file, []))
    read = read_block(binary(file, "block"))
    trxs = [(trx.id, trx.sender, status) for trx, status in zip(read.trxs, read.results, strict=True)]
    assert trxs == [(one["trx_id"], one["sender"], one["result"]["status"]) for one in vector["facts"]["transactions"]]
    return place(step.position) | {"events": step.events}


def receipt(vector, file):
    found = check_proof(file, vector["seed"]).receipt
    assert found.status == vector["facts"]["result"]["status"]
    return place(found.position) | {"trx_id": found.trx_id, "sender": found.sender, "time_ns": found.time_ns}


def value(vector, file):
    (found,) = check_proof(file, vector["seed"]).values
    return place(found.position) | shown(found)


def final(vector, file):
    reader = Reader(binary(file, "written"), "the proof", 2)
    header, certificate = read_any_header(reader), Certificate(reader)
    rows = read_writes(reader, header)
    certify(read_chain(binary(file, "views"), read_seed(vector["seed"])).views, header, certificate)
    return {"block_id": header.id, "rows": rows}


def chain(vector, file):
    views = read_chain(binary(file, "views"), read_seed(vector["seed"])).views
    shown = [
        {"view": one.number, "protocol": one.protocol, "block_format": one.format, "parent_block": one.parent[0]}
        | {"producers": [member for member, _ in one.producers]}
        for one in views
    ]
    return {"views": shown, "keys": views}


def service(vector, **answers):
    seed, pem = replace(read_seed(load("block")["seed"]), protocol="cft"), vector["service_certificate"]
    return ServiceLedger(
        Answers(network={"service_certificate": pem}, **answers), Trust(seed.group, seed), False, None, pem
    )


def cft_receipt(vector, file):
    proof = {"entry": file["quorate_entry"], "receipt": file}
    ledger = service(vector, tx={"status": "Committed"})
    ledger.frame = lambda _: Frame(proof, [])
    found = ledger.receipt(vector["facts"]["transaction_id"], once=True)
    assert check_receipt(found.proof, vector["service_certificate"]).leaf == Entry(binary(proof, "entry")).leaf
    return {"transaction_id": found.trx_id, "position": found.position, "time_ns": found.time_ns}


def cft_value(vector, file):
    facts = vector["facts"]
    ledger = service(vector, kv={"proof": file, "value": encoded(facts["value"])})
    found = ledger.value(facts["map"], facts["key"].encode())
    return shown(found) | {"transaction_id": found.position.split("@")[0], "kind": found.proof["kind"]}


READERS = {
    "block": block,
    "receipt": receipt,
    "receipt-batch": receipt,
    "receipt-failed": receipt,
    "value": value,
    "absence": value,
    "final": final,
    "chain": chain,
    "cft-receipt": cft_receipt,
    "cft-value": cft_value,
}


class Forged(unittest.TestCase):
    def test_each_file_is_read_or_of_no_use(self):
        names = {path.stem for path in FOLDER.glob("*.json") if load(path.stem)["check"] != "ledger"}
        self.assertEqual(names, {*READERS, *NOT_READ})

    def test_no_forgery_changes_what_the_client_reports(self):
        for name, read in READERS.items():
            vector = load(name)
            genuine = read(vector, vector["file"])
            common = genuine.keys() & vector["facts"].keys()
            self.assertTrue(common, name)
            self.assertEqual({fact: genuine[fact] for fact in common}, {fact: vector["facts"][fact] for fact in common})
            for forgery in vector["forgeries"]:
                with self.subTest(name, forgery=forgery["name"]):
                    try:
                        found = read(vector, edited(vector["file"], forgery["edits"]))
                    except VerificationFailed:
                        continue
                    self.assertEqual(found, genuine)
                    is_taken = any(edit["at"] not in NOT_TAKEN for edit in forgery["edits"])
                    self.assertFalse(forgery["expect"] == "refused" and is_taken, "the client accepts it")

    def test_a_view_certifies_nothing_after_the_block_that_ends_it(self):
        for case in load("streams/ended-view"):
            verify = blocks(case, case).verifier()
            last, later = case["blocks"]
            verify(Frame(last, []))
            self.assertRaisesRegex(VerificationFailed, "has ended", verify, Frame(later, []))
