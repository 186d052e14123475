"""Writers, signers and owners in files, and in reads that ask for them."""

import quorate
from quorate.verify.basis import ONE_OWNER
from servers import NODE, Case


class Parties(Case):
    def test_files_have_names_and_reads_only_on_request(self):
        with quorate.Client(NODE) as client:
            group, signer = client.create_consortium("trade", "Alice GmbH"), quorate.Signer.generate()
            anchor = group.seen
            group.governance.register(signer, "shop")
            group.put("orders", "1", "ordered")
            receipt = client.group(anchor, signer=signer).put("orders", "1", "shipped")
            shop = quorate.WrittenBy(signer.key, "Alice GmbH/shop", True)

            plain = group.get("orders", "1")
            self.assertEqual((plain.writer, plain.basis.parties, "parties" in plain.proof), (None, None, False))
            proved = quorate.check_proof(group.export_proof(map="orders", anchor=anchor), anchor)
            self.assertEqual([one.writer for one in proved.values], [shop])
            self.assertIn(ONE_OWNER, proved.basis.warnings)
            proved = quorate.check_proof(group.export_proof(trx_id=receipt.trx_id), anchor)
            self.assertEqual(proved.basis.parties.sender.name, shop.name)

            named = client.group(anchor, parties=True)
            found = named.get("orders", "1")
            self.assertEqual((found.writer, found.basis.parties.owners[0].name), (shop, "Alice GmbH"))
            self.assertEqual([one.writer.name for one in named.history("orders", "1")], ["Alice GmbH", shop.name])
