//! The payload of a WRITERS trx.

/// Sets or removes the rule that names the writers of some keys. Equal items of several producers
/// are votes for the same change.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct WritersItem {
    /// The map, or `*` for all maps.
    #[prost(string, tag = "1")]
    pub map: String,
    /// The rule covers the keys that begin with this text.
    #[prost(string, tag = "2")]
    pub prefix: String,
    /// Keys of the members that may write, 33 bytes each, in ascending order. From revision 2 on a key can
    /// stand twice, and then includes the applications of its firm.
    #[prost(bytes = "vec", repeated, tag = "3")]
    pub writers: Vec<Vec<u8>>,
    /// Whether all members may write, as an exception to a wider rule.
    #[prost(bool, tag = "4")]
    pub everyone: bool,
    /// Whether the item removes the rule of this map and prefix.
    #[prost(bool, tag = "5")]
    pub remove: bool,
}
