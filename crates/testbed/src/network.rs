//! A network with a virtual clock, which delays, reorders, loses and duplicates messages.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;

use quorate_consensus::core::Time;
use rand::RngExt as _;
use rand_chacha::ChaCha20Rng;
use rand_core::{Rng as _, SeedableRng as _};

/// A message that has been sent and has not arrived.
#[derive(Clone, Debug)]
pub struct Flight<A, M> {
    /// The sender.
    pub from: A,
    /// The receiver.
    pub to: A,
    /// The message.
    pub message: M,
    due: Time,
}

/// Which of the messages whose delay is over arrives next.
pub enum Order<A, M> {
    /// The oldest.
    Fifo,
    /// The newest.
    Lifo,
    /// Any, with equal probability.
    Random,
    /// The oldest that the function accepts, or else the oldest.
    Prefer(fn(&Flight<A, M>) -> bool),
}

/// The event at which [`Network::advance`] has stopped.
#[derive(Debug)]
pub enum Next<A, M> {
    /// A message arrives.
    Arrival(Flight<A, M>),
    /// The timer of this node has expired, and is no longer set.
    Timer(A),
}

/// Carries messages `M` between nodes with addresses `A`. A test may change any field at any time.
pub struct Network<A, M> {
    /// The virtual time.
    pub now: Time,
    /// Decides delays and faults. Tests draw their own choices from it, too.
    pub rng: ChaCha20Rng,
    /// The delay of a message, in milliseconds.
    pub delay: RangeInclusive<u64>,
    /// The order of arrival.
    pub order: Order<A, M>,
    /// The probability that a message is lost, in percent.
    pub loss: u64,
    /// The probability that a message arrives again after another delay, in percent; below 100.
    pub duplication: u64,
    /// Disconnected nodes. A message is lost if either end is here when it leaves or arrives.
    pub cut: BTreeSet<A>,
    /// Links that are cut in one direction: sender and receiver.
    pub cut_links: BTreeSet<(A, A)>,
    /// The messages in flight, sorted by the end of their delay.
    pub flying: VecDeque<Flight<A, M>>,
    /// How many messages nodes have sent, including lost ones.
    pub sent: u64,
    timers: BTreeMap<A, Time>,
}

impl<A: Ord + Clone, M: Clone> Network<A, M> {
    /// A network without faults, whose messages take `delay` milliseconds.
    #[must_use]
    pub fn new(seed: u64, now: Time, delay: RangeInclusive<u64>) -> Self {
        Self {
            now,
            rng: ChaCha20Rng::seed_from_u64(seed),
            delay,
            order: Order::Fifo,
            loss: 0,
            duplication: 0,
            cut: BTreeSet::new(),
            cut_links: BTreeSet::new(),
            flying: VecDeque::new(),
            sent: 0,
            timers: BTreeMap::new(),
        }
    }

    /// A random number below `bound`, which must not be 0.
    pub fn below(&mut self, bound: u64) -> u64 {
        self.rng.next_u64() % bound
    }

    /// True with a probability of `percent`.
    pub fn chance(&mut self, percent: u64) -> bool {
        percent > 0 && self.below(100) < percent
    }

    /// Sends a message, subject to the faults that are set.
    pub fn send(&mut self, from: A, to: A, message: M) {
        self.sent += 1;
        let flight = Flight { from, to, message, due: self.now };
        if !self.is_cut(&flight) && !self.chance(self.loss) {
            self.enqueue(flight);
        }
    }

    /// Replaces the timer of a node, and returns the previous one. `None` means no timer.
    pub fn set_timer(&mut self, node: A, at: Option<Time>) -> Option<Time> {
        match at {
            Some(at) => self.timers.insert(node, at),
            None => self.timers.remove(&node),
        }
    }

    /// When the delay of the next message is over.
    #[must_use]
    pub fn next_arrival(&self) -> Option<Time> {
        self.flying.front().map(|flight| flight.due)
    }

    /// Takes the next message whose delay is over. The clock does not move.
    pub fn receive(&mut self) -> Option<Flight<A, M>> {
        loop {
            let due = self.flying.partition_point(|flight| flight.due <= self.now);
            let last = due.checked_sub(1)?;
            let at = match self.order {
                Order::Fifo => 0,
                Order::Lifo => last,
                Order::Random => self.rng.random_range(0..due),
                Order::Prefer(accepts) => self.flying.range(..due).position(accepts).unwrap_or(0),
            };
            let flight = self.flying.remove(at)?;
            if !self.is_cut(&flight) {
                if self.chance(self.duplication) {
                    self.enqueue(flight.clone());
                }
                return Some(flight);
            }
        }
    }

    /// Moves the clock to the next event and takes it; `None` if there is none up to `end`.
    /// Messages come before timers of the same time.
    pub fn advance(&mut self, end: Option<Time>) -> Option<Next<A, M>> {
        loop {
            let arrival = self.next_arrival().map(|at| (at, None));
            let timers = self.timers.iter().map(|(node, at)| (*at, Some(node)));
            let next = timers.chain(arrival).min();
            let (at, timer) = next.filter(|(at, _)| end.is_none_or(|end| *at <= end))?;
            self.now = self.now.max(at);
            if let Some(node) = timer.cloned() {
                self.timers.remove(&node);
                return Some(Next::Timer(node));
            }
            if let Some(flight) = self.receive() {
                return Some(Next::Arrival(flight));
            }
        }
    }

    fn is_cut(&self, Flight { from, to, .. }: &Flight<A, M>) -> bool {
        self.cut.contains(from)
            || self.cut.contains(to)
            || self.cut_links.contains(&(from.clone(), to.clone()))
    }

    fn enqueue(&mut self, flight: Flight<A, M>) {
        let (shortest, longest) = self.delay.clone().into_inner();
        let due = self.now.after(shortest + self.below(longest - shortest + 1));
        let at = self.flying.partition_point(|other| other.due <= due);
        self.flying.insert(at, Flight { due, ..flight });
    }
}

/// A fault that silently stopped working would leave every suite green, so each is tested here.
#[cfg(test)]
mod tests {
    use super::*;

    type Net = Network<u8, u32>;

    /// What arrives of `0..1_000`. `before` and `after` change the network around the sending.
    fn arrivals(before: fn(&mut Net), after: fn(&mut Net)) -> Vec<u32> {
        let mut net = Net::new(1, Time(0), 0..=0);
        before(&mut net);
        (0..1_000).for_each(|number| net.send(0, 1, number));
        after(&mut net);
        net.now = Time(100);
        std::iter::from_fn(|| net.receive()).map(|flight| flight.message).collect()
    }

    #[test]
    fn each_fault_has_its_effect() {
        let with = |fault: fn(&mut Net)| arrivals(fault, |_| {});
        assert!(with(|_| {}).into_iter().eq(0..1_000));
        assert!(with(|net| net.order = Order::Lifo).into_iter().eq((0..1_000).rev()));
        assert_eq!(with(|net| net.order = Order::Prefer(|f| f.message == 7))[..2], [7, 0]);
        assert!(!with(|net| net.order = Order::Random).is_sorted());
        assert!(!with(|net| net.delay = 1..=20).is_sorted());
        assert!((700..800).contains(&with(|net| net.loss = 25).len()));
        assert!((1_200..1_300).contains(&with(|net| net.duplication = 20).len()));
        assert!(with(|net| net.cut_links = [(0, 1)].into()).is_empty());
        assert_eq!(with(|net| net.cut_links = [(1, 0)].into()).len(), 1_000);
        assert!(arrivals(|net| net.cut = [0].into(), |net| net.cut.clear()).is_empty());
        assert!(arrivals(|_| {}, |net| net.cut = [1].into()).is_empty());
    }

    #[test]
    fn the_clock_moves_from_event_to_event() {
        let mut net = Net::new(1, Time(0), 5..=5);
        net.set_timer(0, Some(Time(5)));
        net.set_timer(1, Some(Time(3)));
        net.send(0, 1, 7);
        assert!(matches!((net.advance(None), net.now), (Some(Next::Timer(1)), Time(3))));
        assert!(net.receive().is_none() && net.advance(Some(Time(4))).is_none());
        assert!(matches!((net.advance(None), net.now), (Some(Next::Arrival(_)), Time(5))));
        assert!(matches!(net.advance(Some(Time(5))), Some(Next::Timer(0))));
        assert!(net.advance(None).is_none());
    }
}
