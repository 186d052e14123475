//! Consortia of real nodes: what their partners can do together, and what no single one can.

mod advice;
mod approving;
mod batches;
mod cft;
mod chains;
mod closed;
mod detached;
pub mod firms;
mod founder;
mod generations;
mod handover;
mod history;
mod indexes;
mod invitations;
mod losses;
mod offline;
mod outsiders;
mod proofs;
mod protection;
mod replacing;
mod restores;
mod returns;
mod revisions;
mod rules;
mod time;
mod writes;
mod years;
