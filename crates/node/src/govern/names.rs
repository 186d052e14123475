//! From keys to names, and back.

use quorate_client::answers::consortium::{Names, name_in};
use quorate_crypto::member::MemberPublicKey;
use quorate_ledger::governance::{self, maps};

use super::Governance;

impl Governance {
    /// Whether any member has a name.
    #[must_use]
    pub fn has_names(&self) -> bool {
        self.state.len(maps::MEMBERS) > 0
    }

    /// The key of the member, also a removed one, whose name looks like this.
    #[must_use]
    pub fn key_of(&self, name: &str) -> Option<MemberPublicKey> {
        governance::member_by_name(&self.state, name).map(|member| member.key)
    }

    /// The names of all members, with at most so many applications of each.
    #[must_use]
    pub fn all_names(&self, applications: usize) -> Names {
        let named = self.member_keys(applications).into_iter().map(|key| self.named(&key));
        named.filter_map(|named| Some((named.key, named.name?))).collect()
    }

    /// The names of the producers, and of the members with these keys.
    pub fn names<K: AsRef<str>>(&self, keys: impl IntoIterator<Item = K>) -> Names {
        let producers = self.producers.iter().map(|key| self.named(key));
        let mut names: Names = producers.filter_map(|key| Some((key.key, key.name?))).collect();
        for key in keys {
            let key = key.as_ref();
            names.extend(name_in(&self.state, key).map(|name| (key.to_owned(), name)));
        }
        names
    }
}
