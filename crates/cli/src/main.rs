//! The program `quorate`. Everything is in the library, so that the cross-process tests start
//! nodes with the same code as `quorate dev`.

use std::process::ExitCode;

/// A turn of a group's driver allocates thousands of small buffers, which takes a tenth of its time
/// with the system allocator.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    quorate_node::release::set_commit(quorate_commit::describe!());
    quorate_cli::main()
}
