//! The signals that stop this process: SIGINT, SIGTERM and SIGHUP.

use std::task::Poll;

use tokio::signal::unix::{SignalKind, signal};

/// Completes when a signal asks this process to stop. A signal that was ignored at the start, such
/// as SIGHUP under `nohup`, stays ignored. The handlers exist from this call on, before the first poll.
///
/// # Panics
/// If the operating system refuses signal handlers.
pub fn stop() -> impl Future<Output = ()> {
    let ignored = ignored().unwrap_or_default();
    let mut signals: Vec<_> =
        [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()]
            .into_iter()
            .filter(|kind| ignored & (1 << (kind.as_raw_value() - 1)) == 0)
            .map(|kind| signal(kind).expect("the signal can be handled"))
            .collect();
    std::future::poll_fn(move |context| {
        let arrived = signals.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
        if arrived { Poll::Ready(()) } else { Poll::Pending }
    })
}

/// The signals that this process ignores: bit `n - 1` for signal `n`. Asking `sigaction` would need unsafe code.
fn ignored() -> Option<u128> {
    let status = std::fs::read_to_string("/proc/self/status").ok()?;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"))?;
    u128::from_str_radix(mask.trim(), 16).ok()
}
