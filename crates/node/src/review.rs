//! Reviews a rule for one group: its mistakes, the senders that it names, and the indexes that rely on it.

use std::collections::BTreeSet;

use quorate_cel::{Edition, Error, Fault, Mention, Rule, Warning};
use quorate_client::answers::consortium::MemberRole;
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::governance::{self, Coverage, Name, Role, quoted, sponsors};
use quorate_ledger::service::stamp::Caller;
use quorate_ledger::state::Maps;
use quorate_ledger::state::index::Indexed;
use quorate_replica::cft;
use quorate_replica::executor::values;

/// A member or an application, as a rule sees it.
#[derive(Clone, Debug)]
pub struct Party {
    /// Its present key.
    pub key: String,
    /// That of an application is `SPONSOR/NAME`.
    pub name: String,
    /// Its role.
    pub role: MemberRole,
}

/// What a review knows of a group.
#[derive(Clone, Debug)]
pub struct Reviewer {
    /// The language of the rules for the group's own maps.
    pub edition: Edition,
    /// Those that were not removed. `None` in a `cft` group, which has no members.
    pub parties: Option<Vec<Party>>,
}

impl Party {
    /// What `sender.member` is for it.
    #[must_use]
    pub fn member(&self) -> &str {
        let sponsored = self.name.rsplit_once('/').filter(|_| self.role == MemberRole::Application);
        sponsored.map_or(&self.name, |(sponsor, _)| sponsor)
    }
}

/// Whether somebody who writes the one name may mean the other.
fn is_similar(one: &str, other: &str) -> bool {
    let skeleton =
        |name: &str| name.parse::<Name>().map_or_else(|_| name.to_lowercase(), |it| it.skeleton());
    skeleton(other).starts_with(&skeleton(one))
}

impl Reviewer {
    /// That of a group with this state. A firm can have thousands of applications, so it knows only those that
    /// `expression` names.
    #[must_use]
    pub fn of(state: &dyn Maps, is_cft: bool, expression: &str) -> Self {
        if is_cft {
            return Self { edition: cft::rules::edition(state), parties: None };
        }
        let texts = Vec::from_iter(Rule::parse(expression).iter().flat_map(Rule::strings));
        let named = texts.iter().filter_map(|text| match text.parse::<MemberPublicKey>() {
            Ok(key) => governance::member_by_key(state, &key),
            Err(_) => governance::member_by_name(state, text),
        });
        let present = sponsors::firms(state).chain(named).filter(|it| it.removed.is_none());
        let parties = present.filter_map(|member| {
            let name = governance::name_of(state, &member.key.address())?;
            Some(Party { key: member.key.to_string(), name, role: member.role.into() })
        });
        Self { edition: values::edition(state), parties: Some(parties.collect()) }
    }

    /// The language of the rule for these keys. The chains of a `cft` group of revision 0 have an older one than the group.
    #[must_use]
    pub fn edition_for(&self, keys: &Coverage) -> Edition {
        let is_first_cft_revision = self.parties.is_none() && !self.edition.has_library();
        if is_first_cft_revision && keys.chain().is_some() { Edition::First } else { self.edition }
    }

    /// The warnings about a rule for these keys.
    ///
    /// # Errors
    /// Its first mistake.
    pub fn review(&self, keys: &Coverage, expression: &str) -> Result<Vec<Warning>, Error> {
        let edition = self.edition_for(keys);
        let mut review = Rule::parse_in(edition, expression)?.review(edition)?;
        if let (Some(span), None) = (review.asks_for_member, &self.parties) {
            return Err(Error { fault: Fault::NoMembers, span });
        }
        let mut doubts = BTreeSet::new();
        for mention @ Mention { field, text, span, .. } in &review.mentions {
            if *field == "role" && !text.is_empty() && !is_role(text) {
                let fault = Fault::Syntax(
                    "a role is \"partner\", \"writer\", \"reader\" or \"application\"",
                );
                return Err(Error { fault, span: *span });
            }
            let doubt = self.doubt(mention).filter(|text| doubts.insert(text.clone()));
            review.warnings.extend(doubt.map(|text| Warning { span: *span, text }));
        }
        Ok(review.warnings)
    }

    fn doubt(&self, Mention { field, text, is_excluded, .. }: &Mention) -> Option<String> {
        let shown = quoted(text);
        let Some(parties) = &self.parties else {
            let is_foreign =
                *field == "name" && !text.is_empty() && Caller::from_text(text) == Caller::Unknown;
            return is_foreign.then(|| {
                format!(
                    "no sender is named {shown}: in a cft group it is \"local\" or \"token:NAME\""
                )
            });
        };
        let of = |party: &Party| match *field {
            "key" => party.key.clone(),
            "member" => party.member().to_owned(),
            _ => party.name.clone(),
        };
        match parties.iter().find(|party| of(party) == *text) {
            _ if text.is_empty() || *field == "role" || (*field == "key" && parties.is_empty()) => {
                None
            }
            Some(party) if *is_excluded && *field == "name" && party.member() == party.name => {
                Some(format!(
                    "the applications of {shown} have names of their own, so this comparison does not exclude them: \
                     compare sender.member instead"
                ))
            }
            Some(_) => None,
            None if *field == "key" => {
                Some(format!("no member has the key {shown}: compare sender.member"))
            }
            None => Some(match parties.iter().map(of).find(|name| is_similar(text, name)) {
                Some(name) => format!("no member has the name {shown}: write {}", quoted(&name)),
                None => format!(
                    "no member has the name {shown}: `quorate group members` lists the names"
                ),
            }),
        }
    }
}

/// The warning about a rule that freezes an indexed field, if the group's rules overlook how a number is spelled.
#[must_use]
pub fn warning_of_index(
    edition: Edition,
    keys: &Coverage,
    expression: &str,
    indexed: &Indexed,
) -> Option<String> {
    if edition.is_strict() || (keys.map != indexed.map && keys.map != Coverage::ALL_MAPS) {
        return None;
    }
    let field = indexed.field.name()?;
    let (line, _) = Rule::parse(expression).ok()?.freezes(field)?.line_and_column(expression);
    Some(format!(
        "map {} has an index on the field {}, and line {line} of the rule for {keys} forbids changing that field. At \
         revision 1 a writer can still change the notation of a number there, such as 17 to 17.0, and the entry then \
         drops out of the proved lists. `quorate group upgrade GROUP` raises the group to revision 2, which refuses \
         such a change",
        quoted(&indexed.map),
        quoted(field)
    ))
}

/// The warning before an upgrade, if a stored rule calls a function that `edition` lacks and `later` has. No node proposes
/// such a rule, but the owners can have approved one from another program.
#[must_use]
pub fn warning_of_upgrade(
    edition: Edition,
    later: Edition,
    keys: &Coverage,
    expression: &str,
) -> Option<String> {
    Rule::parse(expression).ok()?.calls_later_function(edition, later).then(|| {
        format!(
            "the rule for {keys} calls a function that fails at the current revision. After the upgrade the rule can \
             accept writes that it refuses now, so read it first: `quorate kv rules list`"
        )
    })
}

fn is_role(text: &str) -> bool {
    [Role::Partner, Role::Writer, Role::Reader, Role::Application]
        .iter()
        .any(|role| role.as_str() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cft_group_takes_no_rule_that_asks_for_a_member() {
        let reviewer = Reviewer { edition: Edition::Strict, parties: None };
        let review =
            |source: &str| reviewer.review(&Coverage::all(), source).map_err(|it| it.fault);
        assert_eq!(review("isMember(key)"), Err(Fault::NoMembers));
        assert_eq!(review("sha256(key) == new"), Ok(Vec::new()));
    }

    #[test]
    fn an_upgrade_warns_of_a_rule_whose_error_would_become_a_value() {
        let warns = |source: &str| {
            warning_of_upgrade(Edition::Exact, Edition::Strict, &Coverage::all(), source).is_some()
        };
        assert!(warns("sender.member == 'Alice GmbH' || once(true)"));
        assert!(!warns("changesOnly(['once']) || new.sum > 0"));
        assert!(!warns("key.matches('a')"));
    }

    #[test]
    fn an_upgrade_to_revision_3_warns_of_the_calls_that_begin_to_work() {
        let warns = |source: &str| {
            warning_of_upgrade(Edition::Strict, Edition::Library, &Coverage::all(), source)
                .is_some()
        };
        assert!(warns("new > 0 || key.matches('a')") && warns("math.abs(new) > 0"));
        assert!(
            !warns("sha256(key) == new.trim") && !warns("key.trim(1) == '' || math.sqrt(2.0) > 1")
        );
    }

    #[test]
    fn a_cft_group_takes_no_function_of_revision_3() {
        let reviewer = Reviewer { edition: Edition::Strict, parties: None };
        let mistake = reviewer.review(&Coverage::all(), "key.matches('a')").map_err(|it| it.fault);
        assert_eq!(mistake, Err(Fault::LibraryFunction("matches")));
    }
}
