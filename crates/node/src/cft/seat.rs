//! Decides which thread takes a turn of a member: its own thread, or one that brings a little work
//! while nobody is taking a turn.
//!
//! Waking a thread often takes as long as a turn. So the network's thread handles a packet itself
//! and sends the results, and a thread of the API handles a request. If a member has much to do or
//! a slow disk, only its own thread takes turns: see [`AtOnce`].

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_replica::cft::Chores;
use quorate_replica::cft::api::{Command, Input};
use quorate_replica::cft::wire::Packet;

use super::host::{CommandAnswer, Host, Read};
use crate::host::{AtOnce, Busy, Class, Limits, Next, Port, Queued, Turn, Work, look_on};

/// The limits of the waiting work. One turn takes all waiting commands.
const LIMITS: Limits = Limits {
    packets: 16_384,
    packet_bytes: 64 * 1024 * 1024,
    commands: 16_384,
    queries: 4096,
    turn_inputs: 32_768,
    turn_queries: 64,
    at_once: AtOnce { items: 8, bytes: 8 * 1024, turn: Duration::from_millis(1) },
    look: Duration::from_micros(100),
};

/// How long a thread of a runtime polls for more work after a turn ([`look_on`]). A reply from
/// another node, with a sync of its disk, takes about as long.
const LOOK: Duration = Duration::from_micros(400);

/// How many tasks run one after the other until a message has left: that of its stream, and that of
/// its connection.
const SENDING: usize = 3;

type Asked = (Command, CommandAnswer);

/// Work of a member.
pub type Jobs = Work<Input, Asked, Read>;

/// A member, and the work that waits for it.
pub struct Seat {
    port: Port<Input, Asked, Read>,
    /// `None` when the thread has ended.
    host: Mutex<Option<Host>>,
}

impl Seat {
    /// A seat without waiting work.
    pub const fn new(host: Host) -> Self {
        Self { port: Port::new(LIMITS), host: Mutex::new(Some(host)) }
    }

    /// Handles a packet that had `size` bytes in the network. Drops it if there is no room. Must be
    /// called in a runtime.
    pub fn packet(self: &Arc<Self>, input: Input, size: usize) {
        let class = match input {
            Input::Packet(_, Packet::Forward(_)) => Class::Trxs,
            _ => Class::Protocol,
        };
        if let Some(turn) = self.port.packet_at_once(class, input, size) {
            self.turn(turn);
        }
    }

    /// Takes commands in order. Each has a flag that tells whether it gains by waiting while the
    /// member asks for that.
    pub fn commands(self: &Arc<Self>, commands: impl IntoIterator<Item = (Asked, bool)>) -> Queued {
        let (turn, result) = self.port.commands_at_once(commands);
        if let Some(turn) = turn {
            self.turn(turn);
        }
        result
    }

    /// Takes a query.
    ///
    /// # Errors
    /// [`Busy`].
    pub fn query(&self, read: Read) -> Result<(), Busy> {
        self.port.query(read)
    }

    /// Accepts nothing more. The waiting work is still done.
    pub fn close(&self) {
        self.port.close();
    }

    fn turn(self: &Arc<Self>, mut turn: Turn<'_, Input, Asked, Read>) {
        let mut host = self.host.lock();
        let Some(host) = &mut *host else { return };
        loop {
            host.turn(turn.work());
            if turn.is_idle() {
                look_on(LOOK);
            }
            let chores = host.chores();
            let mut next = host.next();
            if chores == Chores::Many {
                next.wait = Some(Duration::ZERO);
            }
            match turn.end(next) {
                Some(next) => turn = next,
                None if chores == Chores::Few => return self.settle_soon(),
                None => return,
            }
        }
    }

    /// Does postponed work after the tasks that send the results of the turn have run.
    fn settle_soon(self: &Arc<Self>) {
        let seat = Arc::clone(self);
        tokio::spawn(async move {
            for _ in 0..SENDING {
                tokio::task::yield_now().await;
            }
            // If another thread is taking a turn, it does the postponed work itself.
            if let Some(mut host) = seat.host.try_lock()
                && let Some(host) = &mut *host
                && host.chores() == Chores::Few
            {
                host.settle();
                // If the disk fails, this is tried again.
                if host.chores() != Chores::None
                    && let Some(wait) = host.next().wait
                {
                    seat.port.remind(wait);
                }
            }
        });
    }

    /// Takes turns until the seat is closed. Then the member ends.
    pub fn run(&self) {
        let mut next = self.next();
        while let Some(jobs) = self.port.take(next) {
            if let Some(host) = &mut *self.host.lock() {
                host.turn(jobs);
                host.settle();
            }
            next = self.next();
        }
        *self.host.lock() = None;
    }

    fn next(&self) -> Next {
        self.host.lock().as_ref().map(Host::next).unwrap_or_default()
    }
}
