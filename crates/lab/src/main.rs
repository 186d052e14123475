//! The program `quorate-lab`.

use std::process::ExitCode;

/// The allocator of `quorate`, so that measured costs are those of a node.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_node::release::set_commit(quorate_commit::describe!());
    quorate_lab::main()
}
