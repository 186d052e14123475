//! The packets that wait to be checked, in two classes.

use std::collections::VecDeque;

use crate::limits::MAX_UNCHECKED_TRX_BYTES;

/// Jobs `J`, done in their order, and packets with trxs `T`, checked when no job waits. Packets
/// with trxs never use all threads, unless there is only one.
pub struct Queue<J, T> {
    jobs: VecDeque<J>,
    trxs: VecDeque<(T, usize)>,
    trx_bytes: usize,
    /// How many threads are checking trxs now. `checkers` is how many may.
    checking: usize,
    checkers: usize,
    closed: bool,
}

/// The next work of a thread.
#[derive(PartialEq, Eq, Debug)]
pub enum NextWork<J, T> {
    /// A job.
    Job(J),
    /// A packet with trxs; [`Queue::checked`] must be called afterwards.
    Trxs(T),
    /// Nothing, until more work arrives.
    Wait,
    /// The queue is closed.
    End,
}

impl<J, T> Queue<J, T> {
    /// An empty queue for so many threads.
    pub fn new(threads: usize) -> Self {
        Self {
            jobs: VecDeque::new(),
            trxs: VecDeque::new(),
            trx_bytes: 0,
            checking: 0,
            checkers: threads.saturating_sub(1).max(1),
            closed: false,
        }
    }

    /// Adds a job behind the others. Returns `false` if the queue is closed.
    pub fn push(&mut self, job: J) -> bool {
        if !self.closed {
            self.jobs.push_back(job);
        }
        !self.closed
    }

    /// Adds a job in front of the others.
    pub fn push_first(&mut self, job: J) {
        if !self.closed {
            self.jobs.push_front(job);
        }
    }

    /// Adds a packet with trxs that has `size` bytes.
    ///
    /// # Errors
    /// The packet, if there is no room.
    pub fn push_trxs(&mut self, packet: T, size: usize) -> Result<(), T> {
        if self.closed || self.trx_bytes.saturating_add(size) > MAX_UNCHECKED_TRX_BYTES {
            return Err(packet);
        }
        self.trxs.push_back((packet, size));
        self.trx_bytes += size;
        Ok(())
    }

    /// Takes the next work for a thread.
    pub fn next(&mut self) -> NextWork<J, T> {
        if let Some(job) = self.jobs.pop_front() {
            return NextWork::Job(job);
        }
        if self.closed {
            return NextWork::End;
        }
        if self.checking < self.checkers
            && let Some((packet, size)) = self.trxs.pop_front()
        {
            self.trx_bytes -= size;
            self.checking += 1;
            return NextWork::Trxs(packet);
        }
        NextWork::Wait
    }

    /// Notes that a thread has checked a packet with trxs. Returns whether another one waits.
    pub fn checked(&mut self) -> bool {
        self.checking -= 1;
        !self.trxs.is_empty()
    }

    /// Drops everything, and accepts nothing more.
    pub fn close(&mut self) {
        self.closed = true;
        self.jobs.clear();
        self.trxs.clear();
    }
}

#[cfg(test)]
mod tests {
    use super::{MAX_UNCHECKED_TRX_BYTES, NextWork, Queue};

    #[test]
    fn trxs_wait_until_nothing_else_does() {
        let mut queue = Queue::new(3);
        for n in 0..4 {
            assert_eq!(queue.push_trxs(n, 10), Ok(()));
        }
        assert!(queue.push('a') && queue.push('b'));
        queue.push_first('c');
        let next: Vec<_> = (0..6).map(|_| queue.next()).collect();
        let trxs = [NextWork::Trxs(0), NextWork::Trxs(1)];
        assert_eq!(next[..3], [NextWork::Job('c'), NextWork::Job('a'), NextWork::Job('b')]);
        assert_eq!(next[3..5], trxs);
        assert_eq!(next[5], NextWork::Wait, "one thread of three is left for jobs");
        assert!(queue.push('d'));
        assert_eq!(queue.next(), NextWork::Job('d'));
        assert!(queue.checked());
        assert_eq!(queue.next(), NextWork::Trxs(2));
        queue.close();
        assert_eq!(queue.next(), NextWork::End);
        assert!(!queue.push('e') && !queue.checked());
    }

    #[test]
    fn a_single_thread_checks_trxs_too() {
        let mut queue: Queue<(), u8> = Queue::new(1);
        assert_eq!(queue.push_trxs(1, 10), Ok(()));
        assert_eq!(queue.next(), NextWork::Trxs(1));
    }

    #[test]
    fn trxs_that_do_not_fit_are_given_back() {
        let mut queue: Queue<(), u8> = Queue::new(2);
        assert_eq!(queue.push_trxs(1, MAX_UNCHECKED_TRX_BYTES - 10), Ok(()));
        assert_eq!(queue.push_trxs(2, 11), Err(2));
        assert_eq!(queue.push_trxs(3, 10), Ok(()));
        assert_eq!(queue.next(), NextWork::Trxs(1));
        assert_eq!(queue.push_trxs(2, 11), Ok(()));
    }
}
