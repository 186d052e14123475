//! Threads for long work that may wait, and how they write to a disk that others need meanwhile.

use std::sync::LazyLock;
use std::thread::{Builder, JoinHandle};
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use crate::disk::{Disk, DiskError};

/// As `nice` counts. Beside a busy thread of the usual priority such a thread gets about a tenth of a processor.
#[cfg(target_os = "linux")]
pub(crate) const NICE: i32 = 10;

/// How many bytes [`write`] writes at once. Other writes to the disk wait for no more.
pub(crate) const PIECE: usize = 256 * 1024;

/// After each piece the writer rests so many times as long as the disk has taken to write it.
const REST: u32 = 3;

/// The share of the machine's CPU time that a commit may always use beside a busy group. It uses more only
/// if it would otherwise fall behind the group.
const MACHINE_SHARE: f64 = 1.0 / 64.0;

/// A group is busy for this long after a change of its state. Work beside an idle group runs at full speed.
pub(crate) const BUSY: Duration = Duration::from_secs(1);

/// [`MACHINE_SHARE`], as a share of one CPU.
pub(crate) fn cpu_share() -> f64 {
    static CPUS: LazyLock<usize> =
        LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    (*CPUS as f64 * MACHINE_SHARE).min(1.0)
}

/// The CPU time that this thread has used. The scheduler may preempt a thread that asks for it, so a thread of low priority
/// must hold no lock.
pub(crate) fn cpu_time() -> Duration {
    Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap_or_default()
}

/// Runs `work` on a thread that gets less of the processors than others while these are busy.
///
/// # Errors
/// The operating system's, if there is no thread.
pub fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> std::io::Result<JoinHandle<T>> {
    Builder::new().name(name.to_owned()).spawn(|| {
        give_way();
        work()
    })
}

/// As [`spawn`], but waits for the thread and passes on a panic. Returns the result and the thread's CPU time, or `None` if
/// the thread cannot be spawned.
pub(crate) fn run<T: Send>(name: &str, work: impl FnOnce() -> T + Send) -> Option<(T, Duration)> {
    std::thread::scope(|scope| {
        let thread = Builder::new().name(name.to_owned()).spawn_scoped(scope, || {
            give_way();
            let result = work();
            (result, cpu_time())
        });
        Some(thread.ok()?.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
    })
}

/// Writes something long to a file from `offset` on, in pieces. After each piece it tells `rest` how long to leave
/// the disk to others, and ends early if that returns `false`. Returns whether it has written everything; nothing is
/// durable yet.
///
/// # Errors
/// The disk's.
pub(crate) fn write(
    disk: &mut (impl Disk + ?Sized),
    path: &str,
    offset: usize,
    bytes: &[u8],
    mut rest: impl FnMut(Duration) -> bool,
) -> Result<bool, DiskError> {
    // Pieces end where blocks of the disk do.
    let (first, others) = bytes.split_at(bytes.len().min(PIECE - offset % PIECE));
    let mut at = offset as u64;
    for piece in std::iter::once(first).chain(others.chunks(PIECE)) {
        let began = Instant::now();
        disk.write_past(path, at, piece)?;
        at += piece.len() as u64;
        if !rest(began.elapsed() * REST) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Lets `fill` write a temporary file, and renames it to `path` in `dir` once its content is durable. If `fill` returns
/// `false` or anything fails, it removes that file: half a snapshot may take the last space of the disk.
///
/// # Errors
/// The disk's.
pub(crate) fn replace<D: Disk>(
    disk: &mut D,
    (dir, path): (&str, &str),
    fill: impl FnOnce(&mut D, &str) -> Result<bool, DiskError>,
) -> Result<(), DiskError> {
    let temp = format!("{path}.tmp");
    if disk.exists(&temp)? {
        disk.remove(&temp)?;
    }
    let placed = fill(disk, &temp).and_then(|is_whole| {
        if is_whole {
            disk.sync(&temp)?;
            disk.rename(&temp, path)?;
        }
        Ok(is_whole)
    });
    if placed == Ok(true) {
        return disk.sync_dir(dir);
    }
    // The first error says more, and the next start removes what stays.
    let _ = disk.remove(&temp);
    placed.map(drop)
}

/// Lowers the priority of this thread.
fn give_way() {
    // Other systems have one priority for the whole process.
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::process::setpriority_process(None, NICE) {
        tracing::debug!(%error, "a thread for long work keeps the usual priority");
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::process::getpriority_process;

    use super::*;

    #[test]
    fn only_the_new_thread_gives_way() {
        let before = getpriority_process(None).expect("Linux knows it");
        let aside = spawn("aside", || getpriority_process(None)).expect("a thread");
        assert_eq!(aside.join().expect("no panic"), Ok(NICE));
        assert_eq!(getpriority_process(None), Ok(before));
    }
}
