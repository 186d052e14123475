//! Tests of Mod-SMaRt.
//!
//! | file | what it shows |
//! |---|---|
//! | `ordering.rs` | the normal phase: committees of all sizes, idle groups, who is asked for a batch |
//! | `ahead.rs` | proposals for the next epoch, and ACCEPTs that wait for the ledger |
//! | `faults.rs` | losses, crashes, silent and equivocating leaders, reports withheld or forged |
//! | `defects.rs` | known mistakes of other implementations, each as the schedule that shows it |
//! | `restart.rs` | what a restarted member remembers, and what it has promised |
//! | `pacemaker.rs` | how long members wait: under overload, when the network gets slow |
//! | `dismissal.rs` | leaders that resign, and followers that find their leader slow |
//! | `codec.rs` | encoding, limits, golden bytes |
//! | `model.rs` | every schedule of a small group, with correct rules and with broken ones |

mod ahead;
mod codec;
mod defects;
mod dismissal;
mod faults;
mod model;
mod net;
mod ordering;
mod pacemaker;
mod restart;
