//! Finds the load at which a group orders most while its p99 stays under a second.

use std::time::Duration;

use quorate_cli::error::Result;

use super::Run;

/// The p99 that a load may cause, in milliseconds.
pub const BOUND_MS: f64 = 1000.0;
/// The p99 that a trial may have. A long run meets more pauses than a short one.
const TRIAL_BOUND_MS: f64 = 900.0;
/// The longest trial.
const TRIAL: Duration = Duration::from_secs(3);
/// The factors between the loads of the trials. They bisect a range from a sixth to six times the first load.
const STEPS: [f64; 4] = [2.8, 1.7, 1.3, 1.15];
/// The factors of the loads of long runs, of which each follows only if the one before has missed the bound.
const RETREATS: [f64; 3] = [1.0, 0.7, 0.45];

/// Tries short loads, beginning with `first` posts under way, and then runs the best for `length`.
pub async fn best(
    first: usize,
    length: Duration,
    mut run: impl AsyncFnMut(usize, Duration) -> Result<Run>,
) -> Result<Run> {
    let (mut load, mut best) = (first as f64, None::<(f64, f64)>);
    for step in STEPS {
        let trial = run(load as usize, TRIAL.min(length)).await?;
        let passes = trial.p99_ms < TRIAL_BOUND_MS;
        if passes && best.is_none_or(|(_, rate)| trial.per_second > rate) {
            best = Some((load, trial.per_second));
        }
        load = if passes { load * step } else { load / step };
    }
    let (load, mut figures) = (best.map_or(load, |(load, _)| load), Run::default());
    for share in RETREATS {
        figures = run((load * share) as usize, length).await?;
        if figures.p99_ms < BOUND_MS {
            break;
        }
    }
    Ok(figures)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_search_finds_the_rate_of_slow_and_fast_groups_within_the_bound() {
        for (capacity, pause_ms) in [(3_000.0, 0.0), (40_000.0, 0.0), (10_000.0, 300.0)] {
            // A post takes 500 ms until the group is saturated. Only long runs meet the pause.
            let group = async |load: usize, length: Duration| {
                let per_second = (load as f64 / 0.5).min(capacity);
                let pause_ms = if length > TRIAL { pause_ms } else { 0.0 };
                let p99_ms = 1e3 * load as f64 / per_second + pause_ms;
                Ok(Run { per_second, p99_ms, ..Run::default() })
            };
            let found = best(8192, 10 * TRIAL, group).await.expect("no run fails");
            assert!(found.per_second == capacity && found.p99_ms < BOUND_MS, "{capacity}");
        }
    }
}
