//! What the checker explores, and the rules that it checks.

use super::*;

/// Rules that must hold in every state.
pub const RULES: [&str; 3] = ["honest", "same end", "heals"];
/// Results that must occur in some state, if the bounds allow them.
pub const SIGHTS: [&str; 4] = ["SUCCESS", "SUCCESS after a crash", "TIMEOUT", "FAILED"];

pub struct Findings {
    pub states: usize,
    /// How many states the kind run has.
    pub starts: usize,
    /// The rules that some state breaks, with the path to it.
    pub violated: Vec<String>,
    pub seen: Vec<&'static str>,
}

fn results(net: &Net) -> Vec<ChangeResult> {
    net.chain.iter().map(|outcome| result(outcome)).collect()
}

impl Model for ModelSetup {
    type State = Net;
    type Action = Action;

    fn init_states(&self) -> Vec<Net> {
        let mut net = self.begin();
        let mut states = vec![net.clone()];
        assert!(self.kindly(&mut net, |net| states.push(net.clone())), "all is kind");
        states
    }

    fn actions(&self, net: &Net, actions: &mut Vec<Action>) {
        if net.wrong.is_some() || net.left.moves == 0 {
            return;
        }
        let arrived = |who: usize| (0..SIZE).filter(move |from| !net.links[*from][who].is_empty());
        let behind = |who: &usize| net.nodes[*who].cursor < net.chain.len();
        for who in 0..SIZE {
            if arrived(who).next().is_some() {
                actions.push(Action::Turn(who));
            }
        }
        actions.extend((0..SIZE).filter(behind).map(Action::Learn));
        if !net.pending.is_empty() {
            actions.push(Action::Order);
        }
        let timers = net.nodes.iter().any(|node| node.wake.is_some());
        if quiet(net) && timers {
            actions.push(Action::Later(Jump::Timer));
        }
        if net.left.jumps > 0 && timers {
            let jumps = [Jump::Timer, Jump::Tick, Jump::All];
            let free = |jump: &Jump| quiet(net) && *jump == Jump::Timer;
            actions.extend(jumps.into_iter().filter(|jump| !free(jump)).map(Action::Later));
        }
        if net.left.requests > 0 {
            actions.push(Action::Request);
        }
        if net.left.faults == 0 {
            return;
        }
        #[expect(clippy::needless_range_loop, reason = "`who` is a column of the links, not a row")]
        for who in 0..SIZE {
            actions.push(Action::Killed(who));
            if arrived(who).next().is_some() {
                actions.push(Action::KilledInTurn(who));
            }
            let count: usize = arrived(who).map(|from| net.links[from][who].len()).sum();
            if count > 1 {
                actions.push(Action::Backwards(who));
            }
            if behind(&who) {
                actions.push(Action::KilledLearning(who));
            }
            for from in arrived(who) {
                actions.push(Action::Lost(from, who));
                if arrived(who).count() > 1 {
                    actions.push(Action::Late(from, who));
                }
            }
        }
    }

    fn next_state(&self, net: &Net, action: Action) -> Option<Net> {
        let mut next = net.clone();
        self.follow(&mut next, action);
        Some(next)
    }

    fn properties(&self) -> Vec<Property<Self>> {
        vec![
            Property::always(RULES[0], |_, net: &Net| net.wrong.is_none()),
            Property::always(RULES[1], same_end),
            Property::always(RULES[2], Self::heals),
            Property::sometimes(SIGHTS[0], |_, net: &Net| results(net) == [ChangeResult::Success]),
            Property::sometimes(SIGHTS[1], |_, net: &Net| {
                let crashed = net.nodes.iter().any(|node| node.crashes > 0);
                crashed && quiet(net) && results(net).last() == Some(&ChangeResult::Success)
            }),
            Property::sometimes(SIGHTS[2], |_, net: &Net| {
                results(net).contains(&ChangeResult::Timeout)
            }),
            Property::sometimes(SIGHTS[3], |_, net: &Net| {
                results(net).contains(&ChangeResult::Failed)
            }),
        ]
    }
}
