//! The main group of parallel chains, which is a group with blocks or a `cft` group.

use prost::Message as _;
use quorate_crypto::hash::Digest;
use quorate_ledger::ids::{BlockId, TrxId};
use quorate_ledger::parallel::Title;
use quorate_ledger::parallel::derive::MainBlock;
use quorate_ledger::proto::{ParallelItem, TrxType};
use quorate_ledger::trx;
use quorate_replica::api::{Answer, Command, Query, Reply};
use quorate_replica::cft::api as cft;
use quorate_replica::parallel::{Ends, MainGroup, Standing, falsify};
use quorate_replica::query::parallel::{Ask, MAX_BLOCKS, Told};
use tokio::runtime::Handle;
use uuid::Uuid;

use crate::config::ParallelConfig;
use crate::group::AskError;
use crate::node::Hosted;
use crate::waiting::now_ms;

/// How long this node waits until a `cft` group has committed a trx, in milliseconds.
const COMMIT_MS: u64 = 10_000;

/// Sends a main group a question about parallel chains.
///
/// # Errors
/// [`AskError`].
pub async fn ask(group: &Hosted, question: Ask) -> Result<Told, AskError> {
    match group {
        Hosted::Group(group) => match group.query(Query::Parallel(question)).await? {
            Answer::Parallel(told) => Ok(*told),
            other => unreachable!("the group answers what it is asked, not {other:?}"),
        },
        Hosted::Service(service) => match service.query(cft::Query::Parallel(question)).await? {
            cft::Answer::Parallel(told) => Ok(*told),
            other => unreachable!("the group answers what it is asked, not {other:?}"),
        },
    }
}

/// Lets a main group order a PARALLEL trx of this node's member. When this returns, a group with
/// blocks has accepted the trx. A `cft` group has committed it, or the result is an error because
/// that takes longer than [`COMMIT_MS`].
///
/// # Errors
/// [`AskError`].
pub async fn submit(group: &Hosted, item: ParallelItem) -> Result<TrxId, AskError> {
    let payload = ParallelItem { group_id: group.id().to_string(), ..item }.encode_to_vec();
    let service = match group {
        Hosted::Group(group) => {
            let command = Command::Submit { kind: TrxType::Parallel, payload };
            return match group.command(command).await? {
                Reply::Accepted { trx_id } => Ok(trx_id),
                other => unreachable!("the group answers what it is told, not {other:?}"),
            };
        }
        Hosted::Service(service) => service,
    };
    let id = TrxId(Uuid::new_v4());
    let now = i64::try_from(now_ms().saturating_mul(1_000_000)).unwrap_or(i64::MAX);
    let expires = trx::expiry(now);
    let key = &group.keys().member;
    let trx = trx::build(key, group.id(), TrxType::Parallel, payload, id, now, expires);
    let command = cft::Command::Write {
        ops: vec![cft::Op::Parallel(trx.encode_to_vec().into())],
        idempotency: Some(id.0.as_bytes().to_vec()),
        wait: cft::Wait::Committed { timeout_ms: COMMIT_MS },
        session: None,
    };
    match service.command(command).await? {
        cft::Reply::Written { status: cft::TxStatus::Committed, .. } => Ok(id),
        cft::Reply::Written { tx, .. } => {
            let message = format!("transaction {tx} is not committed: its leader may be lost");
            Err(cft::Error::new(cft::Code::TransactionPendingOrUnknown, message).into())
        }
        other => unreachable!("the group answers what it is told, not {other:?}"),
    }
}

/// Gives a chain's thread access to its main group. Blocks, so it must not be used on a thread of
/// the runtime.
pub(super) struct Main {
    pub group: Hosted,
    pub runtime: Handle,
    /// How the chains are followed.
    pub config: ParallelConfig,
}

impl Main {
    fn ask(&self, question: Ask) -> Result<Told, AskError> {
        self.runtime.block_on(ask(&self.group, question))
    }

    /// The first block in the ledger of this node. A `cft` group keeps what its chains need in its state.
    pub fn first_block(&self) -> u64 {
        match &self.group {
            Hosted::Group(group) => group.live().status.first.0,
            Hosted::Service(_) => 1,
        }
    }

    /// The hash on which a chain's members have agreed for a height. `None` if the group does not
    /// know it or does not answer.
    pub fn final_hash(&self, title: &Title, height: u64) -> Option<Digest> {
        match self.ask(Ask::Final(title.clone(), height)).ok()? {
            Told::Final(settled) => settled.map(|settled| settled.outcome.hash),
            other => unreachable!("the group answers what it is asked, not {other:?}"),
        }
    }

    /// Lets the group order a trx.
    pub fn submit(&self, item: ParallelItem) -> Result<TrxId, AskError> {
        self.runtime.block_on(submit(&self.group, item))
    }
}

impl MainGroup for Main {
    type Error = AskError;

    fn ends(&self) -> Result<Ends, AskError> {
        match self.ask(Ask::Ends)? {
            Told::Ends(ends) => Ok(ends),
            other => unreachable!("the group answers what it is asked, not {other:?}"),
        }
    }

    fn hash(&self, block: u64) -> Result<Option<Digest>, AskError> {
        match self.ask(Ask::Hash(BlockId(block)))? {
            Told::Hash(hash) => Ok(hash),
            other => unreachable!("the group answers what it is asked, not {other:?}"),
        }
    }

    fn blocks(&self, title: &Title, first: u64, most: usize) -> Result<Vec<MainBlock>, AskError> {
        let mut blocks: Vec<MainBlock> = Vec::new();
        while blocks.len() < most {
            let next = BlockId(first + blocks.len() as u64);
            let Told::Blocks(more) = self.ask(Ask::Blocks(next, title.clone()))? else {
                unreachable!("the group answers what it is asked")
            };
            let last = more.len() < MAX_BLOCKS;
            blocks.extend(more);
            if last {
                break;
            }
        }
        if self.config.wrong_results {
            falsify(&mut blocks);
        }
        Ok(blocks)
    }

    fn standing(
        &self,
        title: &Title,
        first: u64,
        count: usize,
    ) -> Result<Option<Standing>, AskError> {
        match self.ask(Ask::Standing { title: title.clone(), first, count })? {
            Told::Standing(standing) => Ok(standing),
            other => unreachable!("the group answers what it is asked, not {other:?}"),
        }
    }
}
