//! Keeps a signer from sending a clear value or condition for a detached map. Its node may belong to a member that must
//! not read the value.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_ledger::encoding::ids::TrxId;
use quorate_ledger::governance::maps::{RULES, rule_key};
use quorate_ledger::governance::{Coverage, privacy};
use tokio::time::Instant;

use super::{BreachCause, Error, Group, RefusedByRule, RuleRefusal, Write};
use crate::limits::MAX_CLEAR_MAPS;

/// How long the client relies on a proof that a map is not detached. A proof for each write would double its requests.
const CLEAR_MAP_LIFETIME: Duration = Duration::from_secs(10);

/// The maps that are not detached, each with the time of its proof.
pub(super) type ClearMaps = BTreeMap<String, Instant>;

impl Group {
    /// Refuses writes that would disclose a value of a detached map. `repeated` is their id, if the caller may have sent
    /// them before: writes that a block already has pass, so that their caller learns the outcome.
    pub(super) async fn check_privacy(
        &mut self,
        writes: &[Write],
        repeated: Option<TrxId>,
    ) -> Result<(), Error> {
        if self.keys.is_private() {
            return Ok(());
        }
        for write in writes {
            let discloses = write.entries().iter().any(privacy::discloses);
            if !discloses || !self.is_detached(&write.map).await? {
                continue;
            }
            if let Some(id) = repeated {
                match self.final_item(id, Duration::ZERO, None).await {
                    Err(Error::NotFinal) => {}
                    found => return found.map(drop),
                }
            }
            let rule = Coverage { map: write.map.clone(), prefix: String::new() };
            let refusal = RuleRefusal::new(&write.map, &write.key, rule, BreachCause::False);
            self.objection = Some(format!("{refusal} {}", privacy::OBJECTION));
            return Err(Error::RefusedByRule(Box::new(RefusedByRule { refusal, receipt: None })));
        }
        Ok(())
    }

    async fn is_detached(&mut self, map: &str) -> Result<bool, Error> {
        if self.clear_maps.get(map).is_some_and(|proved| proved.elapsed() < CLEAR_MAP_LIFETIME) {
            return Ok(false);
        }
        let (rule, _) = self.trail.system_value(&self.api, RULES, &rule_key(map, &[])).await?;
        if rule.is_some_and(|rule| privacy::makes_detached(map, &rule)) {
            return Ok(true);
        }
        if self.clear_maps.len() >= MAX_CLEAR_MAPS {
            self.clear_maps.clear();
        }
        self.clear_maps.insert(map.to_owned(), Instant::now());
        Ok(false)
    }
}
