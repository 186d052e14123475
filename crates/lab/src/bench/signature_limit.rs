//! Measures how many trxs per second this machine could order if it only signed and verified them.
//! This upper bound makes the figures of different machines comparable.

use std::thread;
use std::time::{Duration, Instant};

use quorate_crypto::hash::sha256;
use quorate_crypto::member::MemberKey;
use serde::Serialize;

/// Duration of the measurement.
const LENGTH: Duration = Duration::from_secs(2);

/// The bound, and how near a load came to it.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct SignatureLimit {
    /// Trxs a second whose signatures all cores together can make and check: each is signed once and checked by
    /// each producer.
    signature_limit_per_second: f64,
    /// The committed trxs per second as a fraction of that limit.
    share_of_signature_limit: f64,
}

impl SignatureLimit {
    /// Measures the limit on all cores, for a committee of `producers`. Takes [`LENGTH`].
    pub fn measure(producers: u16) -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let per_second = thread::scope(|scope| {
            let threads: Vec<_> = (0..cores).map(|_| scope.spawn(|| one_core(producers))).collect();
            let all =
                threads.into_iter().map(|thread| thread.join().expect("signing does not fail"));
            all.sum::<f64>()
        });
        Self { signature_limit_per_second: per_second.round(), share_of_signature_limit: 0.0 }
    }

    /// Sets the share of the limit from the measured throughput.
    pub fn reached(self, trx_per_second: f64) -> Self {
        let share = trx_per_second / self.signature_limit_per_second;
        Self { share_of_signature_limit: (share * 100.0).round() / 100.0, ..self }
    }

    /// The figures as table rows.
    pub fn rows(&self) -> [(&'static str, String); 2] {
        let limit = "signature limit: trxs per second that all cores can sign once and check at each producer";
        [
            (limit, format!("{:.0}", self.signature_limit_per_second)),
            (
                "committed trxs per second / signature limit",
                format!("{:.2}", self.share_of_signature_limit),
            ),
        ]
    }
}

/// Measures the limit of one core, in trxs per second.
fn one_core(producers: u16) -> f64 {
    let key = MemberKey::generate(&mut rand::rng());
    let (began, mut trxs) = (Instant::now(), 0_u32);
    while began.elapsed() < LENGTH {
        let digest = sha256(&trxs.to_be_bytes());
        let signature = key.sign(&digest);
        for _ in 0..producers {
            assert!(key.public().verify(&digest, signature.as_ref()), "an own signature is good");
        }
        trxs += 1;
    }
    f64::from(trxs) / began.elapsed().as_secs_f64()
}
