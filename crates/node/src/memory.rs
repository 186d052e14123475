//! How the process uses the system's memory.

mod budget;
mod files;
mod limit;

pub(crate) use self::budget::noted_in;
pub use self::budget::{MemoryBudget, NoRoom, Share};
pub use self::files::{Scratch, ScratchError};
pub(crate) use self::files::{catching_loss, lost_state};
pub use self::limit::Limit;

/// A size in `/proc/self/status`, in bytes.
pub(crate) fn of_process(field: &str) -> Option<u64> {
    limit::size_in("/proc/self/status".as_ref(), field)
}

/// Makes the whole process use small memory pages from now on.
///
/// Where the system grants pages of 2 MiB on request, the allocator asks for them, and it gives
/// each thread memory of its own. The kernel would then clear tens of MiB that a starting node
/// never uses, and the node would have to wait for that. On systems without large pages this
/// changes nothing.
pub fn small_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "large pages stay");
    }
}
