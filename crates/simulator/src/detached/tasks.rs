//! Lets the keeper follow the ledger, and carries out its tasks.

use std::rc::Rc;

use quorate_ledger::encoding::ids::Address;
use quorate_ledger::governance::detached::{self, BlobId, BlobIndex as _, Condition};
use quorate_replica::detached::wire::{Reply, Request, Row};
use quorate_replica::detached::{Changes, Failure, Task};
use quorate_storage::blobs::BlobStore;

use super::Output;
use super::node::{Node, Outcome};

/// A task in one short line.
fn describe(task: &Task) -> String {
    let names = |ids: &[BlobId]| Vec::from_iter(ids.iter().map(|id| id.name.to_string())).join(" ");
    match task {
        Task::Name(ids) => format!("Name {}", names(ids)),
        Task::Destroy(ids) => format!("Destroy {}", names(ids)),
        Task::Check(id) => format!("Check {}", id.name),
        Task::Fetch { rows, .. } => format!("Fetch of {} entries", rows.len()),
        Task::Pull { id, .. } => format!("Pull {}", id.name),
        other => format!("{other:?}"),
    }
}

impl Node {
    /// Runs as long as the node does.
    pub async fn follow_ledger(self: Rc<Self>) {
        loop {
            let head = self.keeper(|keeper, _| keeper.ledger().head);
            self.runtime.wait(|| (self.latest.borrow().head != head).then_some(())).await;
            self.delay().await;
            let next = self.latest.borrow().clone();
            let writes = self.writes.take();
            self.keeper(|keeper, env| {
                let mut changes = Changes::default();
                for block in keeper.blocks_to_read(&next).filter_map(|id| writes.get(&id)) {
                    changes.add(block);
                }
                keeper.follow(env, next, &changes);
            });
        }
    }

    pub async fn carry_out(self: Rc<Self>, task: Task) {
        let result = self.attempt(&task).await;
        self.emit(Output::Trace(format!("{}: {result:?}", describe(&task))));
        self.keeper(|keeper, env| keeper.finish(env, &task, result));
    }

    async fn attempt(self: &Rc<Self>, task: &Task) -> Outcome {
        match task {
            Task::Name(ids) => {
                self.blocking(|store| store.name(ids)).await?;
                self.report_held(ids);
            }
            Task::Destroy(ids) => {
                let destroy = |store: &BlobStore| {
                    self.emit(Output::Destroyed);
                    store.destroy(ids)
                };
                self.blocking(destroy).await?;
            }
            Task::Check(id) => {
                let condition = self.blocking(|store| store.check(id)).await?;
                if matches!(condition, Condition::DamagedHeader | Condition::DamagedPieces) {
                    self.count("damaged_blob_found");
                } else if self.store.info(id).is_some_and(|info| info.is_named) {
                    self.report_held(&[*id]);
                }
            }
            Task::Fetch { peer, rows } => self.fetch(*peer, rows.clone()).await?,
            Task::Pull { peer, row, id } => {
                self.pull(*peer, *id, |pieces| Request::Pieces(*row, pieces)).await?;
                self.count("pieces_pulled");
            }
            Task::CatchUp => self.catch_up().await?,
            Task::EndRestore => {
                self.blocking(BlobStore::clear_restored).await?;
                self.count("restore_ended");
            }
            Task::Confirm(number) => self.confirm(*number).await?,
            Task::MakeBlock => {
                let head = self.latest.borrow().head;
                self.emit(Output::MakeBlock);
                self.await_ledger(|ledger| ledger.head > head).await?;
            }
        }
        Ok(())
    }

    async fn fetch(self: &Rc<Self>, peer: Address, rows: Vec<Row>) -> Outcome {
        let Reply::Blobs(blobs) = self.request(peer, &Request::Fetch(rows)).reply().await? else {
            return Err(Failure::Peer);
        };
        let (mut lease, blobs) = self.keeper(|keeper, _| keeper.admit_fetched(peer, blobs));
        let result = self.put(&mut lease, blobs).await;
        if result.is_ok() && !lease.ids().is_empty() {
            self.count("blobs_fetched");
            self.report_held(lease.ids());
        }
        self.release(lease);
        result
    }

    /// Asks a peer for the pieces that a large blob lacks.
    pub async fn pull(
        self: &Rc<Self>,
        peer: Address,
        id: BlobId,
        request: impl FnOnce(Vec<u32>) -> Request,
    ) -> Outcome {
        let incoming = self.reading(id, |store| store.receive(&id)).await?;
        let pieces = incoming.lacking();
        self.request(peer, &request(pieces.clone())).receive_pieces(&incoming, &pieces).await?;
        self.report_held(&[id]);
        Ok(())
    }

    async fn confirm(&self, number: u64) -> Outcome {
        let confirmation = self.keeper(|keeper, _| keeper.confirmation(number));
        let confirmation = confirmation.ok_or(Failure::Local)?;
        let sweep_and_record = |store: &BlobStore| {
            let found = store.sweep()?;
            if found.is_empty() {
                store.set_carried_out(confirmation.carried_out())?;
            }
            Ok(found)
        };
        let found = self.blocking(sweep_and_record).await?;
        if !found.is_empty() {
            found.into_iter().for_each(|id| self.keeper(|keeper, env| keeper.found(env, id)));
            return Err(Failure::Local);
        }
        let account = &self.identity.account;
        if detached::confirmed(&self.state(), account) < number {
            self.emit(Output::Confirm(confirmation));
        }
        self.await_ledger(|ledger| detached::confirmed(&ledger.state, account) >= number).await
    }
}
