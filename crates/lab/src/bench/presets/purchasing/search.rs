//! Chooses the rates of the trials that find the highest steady rate.

/// The factor between two trials until one was steady and one was not.
const STRIDE: f64 = 1.25;
/// The search ends when its bounds differ by less than this factor, which takes two bisections.
const RESOLUTION: f64 = 1.06;
/// The same for trials that wait for a commit. Each takes minutes, so their search has one bisection.
const COARSE_RESOLUTION: f64 = 1.12;
const MOST_TRIALS: usize = 8;

/// All rates are orders a second.
pub struct Search {
    estimate: f64,
    resolution: f64,
    trials: usize,
    /// The highest rate that was steady.
    pub steady: Option<f64>,
    /// The lowest rate that was not.
    pub unsteady: Option<f64>,
}

impl Search {
    pub const fn around(estimate: f64) -> Self {
        Self { estimate, resolution: RESOLUTION, trials: 0, steady: None, unsteady: None }
    }

    /// A search with long trials, which starts below this search's result. `None` if no rate was steady.
    pub fn through_commits(&self) -> Option<Self> {
        Some(Self { resolution: COARSE_RESOLUTION, ..Self::around(self.steady? / STRIDE) })
    }

    /// `None` if the search has ended.
    pub fn next_rate(&self) -> Option<f64> {
        match (self.steady, self.unsteady) {
            _ if self.trials == MOST_TRIALS => None,
            (None, None) => Some(self.estimate),
            (Some(low), None) => Some(low * STRIDE),
            (None, Some(high)) => Some(high / STRIDE),
            (Some(low), Some(high)) => (high / low > self.resolution).then(|| (low * high).sqrt()),
        }
    }

    pub const fn note(&mut self, rate: f64, is_steady: bool) {
        self.trials += 1;
        if is_steady {
            self.steady = Some(rate);
        } else {
            self.unsteady = Some(rate);
        }
    }

    /// Half of the highest steady rate, or of the lowest rate if none was steady.
    pub fn half(&self) -> f64 {
        self.steady.or(self.unsteady).unwrap_or(self.estimate) / 2.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finish(mut search: Search, capacity: f64) -> Search {
        while let Some(rate) = search.next_rate() {
            search.note(rate, rate <= capacity);
        }
        search
    }

    fn found(capacity: f64) -> Option<f64> {
        finish(Search::around(100.0), capacity).steady
    }

    #[test]
    fn the_search_through_commits_needs_few_trials() {
        let between = finish(Search::around(100.0), 100.0);
        for capacity in (55..100).map(f64::from) {
            let through = finish(between.through_commits().expect("a steady rate"), capacity);
            let rate = through.steady.expect("a steady rate");
            assert!((capacity / COARSE_RESOLUTION..=capacity).contains(&rate), "{capacity}");
            assert!(through.trials <= 4, "{} trials for {capacity}", through.trials);
        }
        assert!(finish(Search::around(100.0), 0.0).through_commits().is_none());
    }

    #[test]
    fn the_search_ends_just_below_the_capacity_or_without_a_rate() {
        for capacity in (35..300).map(f64::from) {
            let rate = found(capacity).expect("a steady rate");
            assert!((capacity / RESOLUTION..=capacity).contains(&rate), "{rate} for {capacity}");
        }
        assert_eq!(found(0.0), None);
    }
}
