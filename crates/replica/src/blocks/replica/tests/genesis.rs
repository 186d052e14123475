//! What a joiner takes as the group's genesis documents.

use quorate_ledger::chain::announce::{self, Announcement};
use quorate_ledger::chain::group::GenesisDocuments;
use quorate_ledger::encoding::proto::ActionType;

use super::*;

#[test]
fn a_joiner_takes_no_other_spelling_of_the_documents() {
    for format in [Format::WITH_REFUSALS, Format::WITH_HISTORY] {
        let mut net = Net::with_format(format, 1, 1);
        let (owner, group) =
            (net.nodes[0].config.member.clone(), net.nodes[0].config.descriptor.id);
        let original = net.nodes[0].ledger().genesis().expect("the owner has them");
        let original = GenesisDocuments::clone(&original);
        let (mut unsigned, mut later) = (original.clone(), original.clone());
        unsigned.bundle.epoch = 1;
        let announcement = Announcement {
            action: ActionType::Add,
            kind: AnnounceType::AsProducer,
            encrypt_pubkey: net.nodes[0].config.encrypt.public().to_string(),
            memo: "again".to_owned(),
        };
        later.announce = announce::build(&owner, group, &announcement);
        let mut others = Vec::from([unsigned, later].map(|it| it.to_bytes()));
        for at in 0..original.to_bytes().len() {
            let mut bytes = original.to_bytes();
            bytes[at] ^= 1;
            others.push(bytes);
        }
        let joiner = net.join();
        for other in others.iter().filter_map(|bytes| GenesisDocuments::from_bytes(bytes).ok()) {
            net.deliver(0, joiner, wire::encode_genesis(&group, &other).bytes());
            assert!(!net.nodes[joiner].driver().status().ready, "{other:?}");
        }
        net.deliver(0, joiner, wire::encode_genesis(&group, &original).bytes());
        assert!(net.nodes[joiner].driver().status().ready);
    }
}
