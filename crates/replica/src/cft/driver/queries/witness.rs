//! Reads what witness records and proofs of forks need of a `cft` group.

use std::fmt::Display;

use quorate_consensus::raft::durable::Log;
use quorate_ledger::service::ccf::maps::{
    GENESIS, OWNER_SIGNATURE, SERVICE_HANDOVERS, SERVICE_INFO, SINGLE, ServiceInfo, read_row,
};
use quorate_ledger::service::ccf::signature::Identities;
use quorate_ledger::service::ccf::{Transaction, Tree};
use quorate_ledger::service::root::{Lineage, SignedRoot};

use super::{CftLedger, not_admitted};
use crate::cft::api::Seqno;
use crate::cft::keys::Keys;
use crate::cft::member::Member;
use crate::kv::Error;

impl<K: Keys, L: Log<Error: Display>> CftLedger<'_, K, L> {
    /// The member, also after it has stopped: a signature of another history stops it, and leaves what it has executed
    /// as committed before unchanged.
    fn witnessing(&self) -> Result<&Member<K>, Error> {
        self.check(|| false)?;
        self.0.member().ok_or_else(not_admitted)
    }

    /// This node's statement that a signature is committed, with that signature's tree. It is the first signature from
    /// `seqno` on, or the last committed one if that is earlier.
    pub fn committed_root(&self, seqno: Seqno) -> Result<(SignedRoot, Tree), Error> {
        let member = self.witnessing()?;
        let (raft, keys) = (member.raft_state(), member.keys());
        let seqno = seqno.min(member.store().commit_idx());
        member.show(seqno)?;
        let (covering, _) = self.0.covering(member, seqno, &self.0.entry(member, seqno)?)?;
        let by = Identities { node: keys.certificate(), service: keys.service_certificate() };
        let (group, sign) = (member.config().group, |statement: &_| keys.prove(statement));
        Ok((
            SignedRoot::committed(group, &covering.signature, raft.view(), by, sign),
            covering.tree,
        ))
    }

    /// The service's certificates from the owner on. It has only the present one if a recovery lacks its handover, or
    /// this node lacks an entry with an earlier one.
    pub fn lineage(&self) -> Result<Lineage, Error> {
        let member = self.witnessing()?;
        let (state, present) = (member.store().committed(), member.keys().service_certificate());
        let owner = state.get(GENESIS, OWNER_SIGNATURE).unwrap_or_default();
        let certificate_at = |seqno: Seqno| {
            let entry = Transaction::decode_public(&self.0.entry(member, seqno).ok()?).ok()?;
            let row = entry.writes.get(SERVICE_INFO, &SINGLE)??;
            Some(read_row::<ServiceInfo>(SERVICE_INFO, row).ok()?.cert)
        };
        let (mut seqnos, mut handovers) = (vec![1], Vec::new());
        for (key, signature) in state.iter(SERVICE_HANDOVERS) {
            seqnos.push(key.first_chunk().map_or(0, |key| Seqno::from_be_bytes(*key)));
            handovers.push(signature);
        }
        // The last of these entries has the present certificate.
        seqnos.pop();
        let earlier: Option<Vec<_>> = seqnos.into_iter().map(certificate_at).collect();
        let mut certificates = earlier.unwrap_or_default();
        handovers.truncate(certificates.len());
        certificates.push(present.to_owned());
        let handovers = Vec::from_iter(handovers.iter().map(|signature| &signature[..]));
        Ok(Lineage::new(&owner, certificates, &handovers))
    }
}
