//! Consortia of real nodes: what their partners can do together, and what no single one can.

pub mod firms;
