//! Views, certificates, blocks and heads of format 5 together.

mod blocks;
mod certificates;
mod vectors;
