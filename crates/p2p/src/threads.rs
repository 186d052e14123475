//! The threads that serve connections. The network has a set of them, and so has the API of a node.

use std::io;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

/// A runtime whose tasks run on `count` threads, `NAME-0` and so on. A single one is the thread that blocks on the
/// runtime, which saves the locks and wake-ups by which several share their tasks.
///
/// # Errors
/// If the operating system gives no event queue.
pub fn runtime(name: &'static str, count: usize) -> io::Result<Runtime> {
    if count <= 1 {
        return Builder::new_current_thread().enable_all().build();
    }
    let started = AtomicUsize::new(0);
    // Tokio starts the workers first, and later threads for blocking calls.
    let next_name = move || match started.fetch_add(1, Ordering::Relaxed) {
        number if number < count => format!("{name}-{number}"),
        _ => "blocking".to_owned(),
    };
    Builder::new_multi_thread().worker_threads(count).thread_name_fn(next_name).enable_all().build()
}

/// Ends the tasks of a runtime, and so closes their sockets. Only a blocking call, such as the look-up of a host name
/// without a name server, can outlast the wait.
pub(crate) fn end(runtime: Runtime) {
    runtime.shutdown_timeout(Duration::from_secs(2));
}
