//! Writes the log to standard error, from a thread of its own.
//!
//! A thread that logs must never wait for the log, and never fail because of it: the log's reader may hang or
//! be gone, and its disk may be full. A line that finds no room in the queue or cannot be written is lost.
//! Lost lines are counted in `quorate_log_lines_lost_total`, and the log mentions them as soon as it can be
//! written again.
//!
//! tracing-appender does not fit. When the node stops while the log's reader hangs, it prints to standard
//! output, and panics if that is closed. It also does not notice lines that the disk refused.

use std::io::{self, ErrorKind, Write};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

use crate::limits::MAX_LOG_BACKLOG;

/// Pause before writing again to standard error when it is full and another process has made it non-blocking.
const FULL_PAUSE: Duration = Duration::from_millis(10);

/// Lines that wait to be written to standard error.
pub(super) struct Lines {
    queue: Mutex<Queue>,
    changed: Condvar,
}

struct Queue {
    waiting: Vec<u8>,
    /// Whether the thread is writing now.
    writing: bool,
    /// How many lines were lost since the start.
    lost: u64,
}

impl Lines {
    pub(super) const fn new() -> Self {
        let queue = Queue { waiting: Vec::new(), writing: false, lost: 0 };
        Self { queue: Mutex::new(queue), changed: Condvar::new() }
    }

    /// Queues whole lines. If too many wait, the lines are lost.
    pub(super) fn push(&self, lines: &[u8]) {
        let mut queue = self.queue.lock();
        if queue.waiting.len() + lines.len() <= MAX_LOG_BACKLOG {
            queue.waiting.extend_from_slice(lines);
            drop(queue);
            self.changed.notify_all();
        } else {
            queue.lost += count(lines);
        }
    }

    /// Waits until everything is written or lost, but no longer than `limit`.
    pub(super) fn flush(&self, limit: Duration) {
        let deadline = Instant::now() + limit;
        let mut queue = self.queue.lock();
        while queue.writing || !queue.waiting.is_empty() {
            if self.changed.wait_until(&mut queue, deadline).timed_out() {
                return;
            }
        }
    }

    /// How many lines were lost since the start.
    pub(super) fn lost(&self) -> u64 {
        self.queue.lock().lost
    }

    /// Writes lines as they come. `mention` logs how many lines were lost since the start.
    pub(super) fn write_to(&self, mut out: impl Write, mention: impl Fn(u64)) {
        let mut batch = Vec::new();
        let mut mentioned = 0;
        // Whether the last line was written in part.
        let mut torn = false;
        loop {
            self.take(&mut batch);
            if torn {
                torn = write_some(&mut out, b"\n") == 0;
            }
            let written = if torn { 0 } else { write_some(&mut out, &batch) };
            torn |= written > 0 && batch[written - 1] != b'\n';
            let lost = {
                let mut queue = self.queue.lock();
                queue.lost += count(&batch[written..]);
                queue.lost
            };
            // Mention lost lines only now: while nothing can be written, the mention would be lost, too.
            if written == batch.len() && lost > mentioned {
                mention(lost);
                mentioned = lost;
            }
        }
    }

    /// Waits for lines and takes all there are.
    fn take(&self, batch: &mut Vec<u8>) {
        batch.clear();
        let mut queue = self.queue.lock();
        while queue.waiting.is_empty() {
            queue.writing = false;
            self.changed.notify_all();
            self.changed.wait(&mut queue);
        }
        queue.writing = true;
        std::mem::swap(batch, &mut queue.waiting);
    }
}

/// Writes until an error; returns how many bytes were written.
fn write_some(out: &mut impl Write, bytes: &[u8]) -> usize {
    let mut written = 0;
    while written < bytes.len() {
        match out.write(&bytes[written..]) {
            Ok(0) => break,
            Ok(n) => written += n,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::sleep(FULL_PAUSE),
            Err(_) => break,
        }
    }
    written
}

fn count(lines: &[u8]) -> u64 {
    lines.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// The writer to which tracing writes each event completely.
pub(super) struct EventWriter(pub(super) &'static Lines);

impl Write for EventWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.push(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::{self, Write};
    use std::sync::Arc;
    use std::sync::mpsc::{Receiver, Sender, channel};
    use std::time::Duration;

    use parking_lot::Mutex;

    use super::{Lines, MAX_LOG_BACKLOG};

    /// Long enough for any thread to get its turn; no test waits for it to pass.
    const LIMIT: Duration = Duration::from_secs(60);

    /// A log that takes as many bytes as its disk has room for.
    #[derive(Clone, Default)]
    struct BoundedLog(Arc<Mutex<(usize, Vec<u8>)>>);

    impl Write for BoundedLog {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let mut disk = self.0.lock();
            let room = disk.0.min(bytes.len());
            if room == 0 {
                return Err(io::ErrorKind::StorageFull.into());
            }
            disk.0 -= room;
            disk.1.extend_from_slice(&bytes[..room]);
            Ok(room)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    /// A pipe that completes a write only when the test allows it.
    struct Pipe(Receiver<()>, Sender<Vec<u8>>);

    impl Write for Pipe {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.recv().map_err(|_| io::ErrorKind::BrokenPipe)?;
            self.1.send(bytes.to_vec()).map_err(|_| io::ErrorKind::BrokenPipe)?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn start(out: impl Write + Send + 'static) -> &'static Lines {
        let lines: &'static Lines = Box::leak(Box::new(Lines::new()));
        std::thread::spawn(move || {
            lines.write_to(out, |lost| lines.push(format!("{lost} lost\n").as_bytes()));
        });
        lines
    }

    #[test]
    fn lines_that_a_full_disk_refuses_are_lost_counted_and_mentioned_later() {
        let disk = BoundedLog::default();
        disk.0.lock().0 = 9;
        let lines = start(disk.clone());
        for line in ["first\n", "second\n", "third\n"] {
            lines.push(line.as_bytes());
            lines.flush(LIMIT);
        }
        assert_eq!(lines.lost(), 2);
        disk.0.lock().0 = 1000;
        lines.push(b"fourth\n");
        lines.flush(LIMIT);
        let written = String::from_utf8(disk.0.lock().1.clone()).expect("text");
        assert_eq!(written, "first\nsec\nfourth\n2 lost\n");
    }

    #[test]
    fn a_reader_that_stands_still_holds_nobody_up() {
        let (go, wait) = channel();
        let (sender, read) = channel();
        let lines = start(Pipe(wait, sender));
        let line = [b"x".repeat(1023), b"\n".to_vec()].concat();
        // More than may wait, and what the thread has taken already.
        for _ in 0..3 * MAX_LOG_BACKLOG / line.len() {
            lines.push(&line);
        }
        let lost = lines.lost();
        assert!(lost >= (MAX_LOG_BACKLOG / line.len()) as u64, "{lost}");
        // What was taken, what waited, and the mention; the first mention may find no room.
        for _ in 0..4 {
            go.send(()).expect("the thread lives");
        }
        lines.flush(LIMIT);
        let lost = lines.lost();
        let written = read.try_iter().collect::<Vec<_>>().concat();
        let text = String::from_utf8(written).expect("text");
        assert!(text.ends_with(&format!("\n{lost} lost\n")), "no mention");
    }
}
