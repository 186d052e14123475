//! Answers the API's questions from certified state and blocks. Each answer needs at most a few
//! reads of the ledger. A search can need many, so the group's thread only prepares it, and another
//! thread carries it out ([`search`]).

pub mod ledger;
pub mod parallel;
pub mod search;

use std::fmt::Display;
use std::sync::Arc;

use quorate_consensus::core::{Core, Journal};
use quorate_crypto::view::ViewPublicKey;
use quorate_ledger::announce::OWNER_PRODUCER_MEMO;
use quorate_ledger::block::Block;
use quorate_ledger::certificate::Certificate;
use quorate_ledger::change::GENESIS_TICK_MS;
use quorate_ledger::codec::Canonical as _;
use quorate_ledger::format::Format;
use quorate_ledger::ids::{BlockId, Epoch, TrxId, ViewNumber};
use quorate_ledger::proto::ProducerItem;
use quorate_ledger::receipt::Receipt;
use quorate_ledger::state::WriteSet;
use quorate_ledger::view::{Link, Producer, Succession, View, ViewChain, ViewLink};
use quorate_ledger::written::Written;

use self::search::{Search, Start, Wanted};
use crate::api::{Answer, ConsensusInfo, Query, QueryError};
use crate::executor::committee::Roster;
use crate::executor::{self, ViewEntry};
use crate::limits::MAX_CONTENT;
use crate::replica::{Chain, Replica};

fn storage(error: impl Display) -> QueryError {
    QueryError::Storage(error.to_string())
}

impl<C: Core> Replica<C> {
    /// Answers a question from certified state and blocks.
    ///
    /// # Errors
    /// [`QueryError`].
    pub fn query<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        query: Query,
    ) -> Result<Answer, QueryError> {
        match query {
            Query::Status => return Ok(Answer::Status(self.status())),
            Query::Consensus => return Ok(Answer::Consensus(Box::new(self.consensus()))),
            Query::Block(BlockId(0)) => {
                let genesis = &self.config.descriptor.genesis;
                return Ok(Answer::GenesisBlock(Box::new(genesis.to_proto())));
            }
            _ => {}
        }
        let chain = self.ledger.chain().ok_or(QueryError::NotReady)?;
        Ok(match query {
            Query::Status | Query::Consensus => unreachable!("answered above"),
            Query::Committee => {
                let view = View::clone(chain.view());
                Answer::Committee(Box::new((Roster::of(&chain.state, &view), view)))
            }
            Query::Proofs => {
                let proofs = executor::proofs(&chain.state);
                Answer::Proofs(proofs.map(|(_, proof)| proof.bundle).collect())
            }
            Query::Waiting => {
                let waiting = self.pool.waiting().take(MAX_CONTENT);
                Answer::Waiting(waiting.map(|(own, sent)| (own.trx.clone(), sent)).collect())
            }
            Query::Dropped(Some(id)) => {
                Answer::Dropped(self.pool.dropped().get(&id).into_iter().cloned().collect())
            }
            Query::Dropped(None) => {
                Answer::Dropped(self.pool.dropped().latest().take(MAX_CONTENT).cloned().collect())
            }
            Query::Trx(id) => {
                let (block, place) = Self::find(journal, chain, id)?;
                let found = block.header.id;
                let trx = block.trxs.into_iter().nth(place);
                Answer::Trx(Box::new(trx.ok_or(QueryError::NotFound("trx"))?), found)
            }
            Query::Block(id) => {
                let (block, certificate) = Self::read(journal, chain, id)?;
                let view = Arc::clone(chain.view_of(id));
                Answer::Block(Arc::new(block), Arc::new(certificate), view)
            }
            Query::Content { num, start, reverse, include_start, senders } => {
                let start = match start {
                    None => None,
                    Some(trx) => {
                        let (block, place) = Self::place(journal, chain, trx)?;
                        Some(Start { block, place, included: include_start })
                    }
                };
                let num = num.min(MAX_CONTENT);
                let wanted = Wanted { num, start, reverse, senders };
                Answer::Search(Box::new(Search::new(
                    &self.config,
                    (self.ledger.first(), chain.head.id),
                    wanted,
                )))
            }
            Query::Announced(kind) => {
                Answer::Announced(executor::announced(&chain.state, kind).collect())
            }
            Query::Users => Answer::Users(executor::users::approved(&chain.state).collect()),
            Query::Readers => {
                Answer::Readers(executor::users::readers(&chain.documents, &chain.state))
            }
            Query::ChainConfig => {
                Answer::ChainConfig(Box::new(executor::chain_config(&chain.state)))
            }
            Query::AppConfig => Answer::AppConfig(executor::app_config(&chain.state).collect()),
            Query::Receipt(id) => {
                let (block, _) = Self::find(journal, chain, id)?;
                let (block, certificate) = Self::read(journal, chain, block.header.id)?;
                let receipt = Receipt::new(&block, &certificate, id);
                Answer::Receipt(Box::new(receipt.ok_or(QueryError::NotFound("trx"))?))
            }
            Query::ViewChain => Answer::ViewChain(Box::new(self.view_chain(journal, chain)?)),
            Query::Genesis => Answer::Genesis(Box::new((*chain.documents).clone())),
            Query::Written(id) => {
                let (block, certificate) = Self::read(journal, chain, id)?;
                let writes = journal.writes(id).map_err(storage)?;
                let writes = writes.ok_or(QueryError::NotFound("write set"))?;
                let writes = WriteSet::from_bytes(&writes).map_err(storage)?;
                let header = block.header;
                Answer::Written(Box::new(Written { header, certificate, writes }))
            }
            Query::Ledger(first) => Answer::Ledger(ledger::read(journal, first, chain.head.id)?),
            Query::State => Answer::State(Box::new(chain.state.clone()), chain.head.id),
            Query::Parallel(ask) => Answer::Parallel(Box::new(self.tell(journal, chain, ask)?)),
            Query::Checkpoints => {
                Answer::Checkpoints(Self::stored_states(journal).map_err(storage)?)
            }
            Query::Segment(id, index) => {
                let segment = journal.segment(id, index).map_err(storage)?;
                Answer::Segment(segment.filter(|bytes| !bytes.is_empty()))
            }
            Query::Get { map, key } => Answer::Value(chain.state.get(&map, &key).cloned()),
        })
    }

    fn certified_block<J: Journal<Error: Display>>(
        journal: &J,
        chain: &Chain,
        id: BlockId,
    ) -> Result<Block, QueryError> {
        if id > chain.head.id {
            return Err(QueryError::NotFound("block"));
        }
        let bytes = journal.block(id).map_err(storage)?.ok_or(QueryError::NotFound("block"))?;
        Block::from_bytes(&bytes).map_err(storage)
    }

    fn read<J: Journal<Error: Display>>(
        journal: &J,
        chain: &Chain,
        id: BlockId,
    ) -> Result<(Block, Certificate), QueryError> {
        let block = Self::certified_block(journal, chain, id)?;
        let bytes = journal.certificate(id).map_err(storage)?;
        let bytes = bytes.ok_or(QueryError::NotFound("certificate"))?;
        Ok((block, Certificate::from_bytes(&bytes).map_err(storage)?))
    }

    /// The id of the certified block a trx is in, and its place there.
    fn place<J: Journal<Error: Display>>(
        journal: &J,
        chain: &Chain,
        id: TrxId,
    ) -> Result<(BlockId, usize), QueryError> {
        let found = journal.find_trx(id.0.as_bytes()).map_err(storage)?;
        let found = found.filter(|(block, _)| *block <= chain.head.id);
        found.map(|(block, place)| (block, place as usize)).ok_or(QueryError::NotFound("trx"))
    }

    /// The certified block a trx is in, and its place there.
    fn find<J: Journal<Error: Display>>(
        journal: &J,
        chain: &Chain,
        id: TrxId,
    ) -> Result<(Block, usize), QueryError> {
        let (block, place) = Self::place(journal, chain, id)?;
        Ok((Self::certified_block(journal, chain, block)?, place))
    }

    fn consensus(&self) -> ConsensusInfo {
        let descriptor = &self.config.descriptor;
        let view = match self.ledger.chain() {
            Some(chain) => Arc::clone(chain.view()),
            // Until the genesis documents have arrived: the view with which every group begins.
            None => Arc::new(View {
                group: descriptor.id,
                number: ViewNumber(0),
                protocol: descriptor.consensus,
                format: Format::FIRST,
                producers: vec![Producer {
                    member: descriptor.owner,
                    view_key: ViewPublicKey([0; 32]),
                }],
                key_material: Vec::new(),
                interval_ms: GENESIS_TICK_MS,
                start_epoch: Epoch(0),
                parent: (BlockId(0), descriptor.genesis.hash()),
                req_id: String::new(),
                nonce: 0,
                proof_trx_id: String::new(),
            }),
        };
        // A view that a committee has chosen has no proof of its own.
        let mut views = self.ledger.chain().into_iter().flat_map(|chain| &chain.views);
        let proven = views.rfind(|view| !view.req_id.is_empty()).unwrap_or(&view);
        let memo = if view.number == ViewNumber(0) { OWNER_PRODUCER_MEMO } else { "" };
        let items = view.producers.iter().map(|producer| ProducerItem {
            group_id: descriptor.id.to_string(),
            producer_pubkey: producer.member.to_string(),
            proof_trx_id: proven.proof_trx_id.clone(),
            blk_cnt: 0,
            memo: memo.to_owned(),
        });
        ConsensusInfo {
            proof_req_id: proven.req_id.clone(),
            producers: items.collect(),
            view: Arc::clone(&view),
            status: self.status(),
        }
    }

    fn view_chain<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        chain: &Chain,
    ) -> Result<ViewChain, QueryError> {
        let links = self.view_links(journal, chain, ViewNumber(0)).collect::<Result<_, _>>()?;
        let cipher_key = self.config.descriptor.cipher_key.clone();
        Ok(ViewChain { genesis: chain.documents.link(), cipher_key, links })
    }

    /// The links from a view on to later ones.
    pub(crate) fn view_links<'a, J: Journal<Error: Display>>(
        &'a self,
        journal: &'a J,
        chain: &'a Chain,
        after: ViewNumber,
    ) -> impl Iterator<Item = Result<Link, QueryError>> + 'a {
        let views = executor::views(&chain.state).zip(&chain.views);
        let later = views.filter(move |(entry, _)| entry.number > after);
        later.map(move |(entry, view)| self.view_link(journal, chain, &entry, view))
    }

    /// The link that makes a view.
    fn view_link<J: Journal<Error: Display>>(
        &self,
        journal: &J,
        chain: &Chain,
        entry: &ViewEntry,
        view: &View,
    ) -> Result<Link, QueryError> {
        if let Some(link) = self.ledger.kept_link(entry.number) {
            return Ok(link);
        }
        let (block, certificate) = Self::read(journal, chain, entry.block)?;
        if executor::committee::succession(&chain.state, entry.number).is_some() {
            let (header, view) = (block.header, View::clone(view));
            return Ok(Link::Succession(Box::new(Succession { header, certificate, view })));
        }
        let proof = executor::proof(&chain.state, entry.nonce);
        let bundle = proof.ok_or(QueryError::NotFound("proof"))?.bundle;
        let id = TrxId::from_canonical(&entry.trx_id).ok_or(QueryError::NotFound("trx"))?;
        let receipt = Receipt::new(&block, &certificate, id);
        let receipt = receipt.ok_or(QueryError::NotFound("trx"))?;
        Ok(Link::Change(Box::new(ViewLink { bundle, receipt })))
    }
}

#[cfg(test)]
mod tests;
