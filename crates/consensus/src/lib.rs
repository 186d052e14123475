//! The ordering protocols, each as a transition function without I/O, clock, async code or threads.
//!
//! [`core`] has the trait that protocols implement, the events that they receive, and
//! [`core::Step`], whose messages and outputs only a [`core::Durable`] can release. [`committee`]
//! has the quorum arithmetic of all protocols, [`limits`] the limit of every buffer, [`footprint`]
//! how full the buffers are, [`evidence`] the faults of other members, [`trace`] readable events,
//! and [`image`] copies of the memory for replays.
//!
//! Protocols never import each other. [`ordering`] chooses between them by the protocol that a view
//! names.

// The code of `#[derive(Image)]` names this crate.
extern crate self as quorate_consensus;

pub mod committee;
pub mod core;
pub mod evidence;
pub mod footprint;
pub mod honeybadger;
pub mod image;
pub mod limits;
pub mod modsmart;
pub mod ordering;
pub mod raft;
pub mod trace;
