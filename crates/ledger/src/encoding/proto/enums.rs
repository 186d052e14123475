//! Enumerations of the messages. On the wire and in JSON they are numbers.

/// Defines an enumeration by rows of `variant = number => name in the API`.
macro_rules! enumeration {
    ($(#[$doc:meta])* $name:ident { $($(#[$about:meta])* $variant:ident = $number:tt => $text:tt,)+ }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, prost::Enumeration)]
        #[repr(i32)]
        pub enum $name {
            $(#[doc = concat!("`", $text, "`.")] $(#[$about])* $variant = $number,)+
        }

        impl $name {
            /// Name as the API writes it.
            #[must_use]
            pub const fn as_str_name(self) -> &'static str {
                match self {
                    $(Self::$variant => $text,)+
                }
            }

            /// The value of a name in the API; case matters.
            #[must_use]
            pub fn from_str_name(name: &str) -> Option<Self> {
                [$(Self::$variant),+].into_iter().find(|value| value.as_str_name() == name)
            }
        }
    };
}
pub(super) use enumeration;

enumeration! {
    /// Kind of a trx. 0 to 7 are quorum's, those from 16 on are ours.
    TrxType {
        /// Content of a member: any JSON object.
        Post = 0 => "POST",
        /// [`super::AnnounceItem`].
        Announce = 1 => "ANNOUNCE",
        /// [`super::ChangeConsensusResultBundle`]; the owner's.
        Consensus = 2 => "CONSENSUS",
        /// [`super::UpdGroupUserItem`]; the owner's.
        User = 3 => "USER",
        /// Quorum's sync question; never on a ledger.
        ReqBlock = 4 => "REQ_BLOCK",
        /// Quorum's sync answer; never on a ledger.
        ReqBlockResp = 5 => "REQ_BLOCK_RESP",
        /// [`super::ChainConfigItem`]; the owner's.
        ChainConfig = 6 => "CHAIN_CONFIG",
        /// [`super::AppConfigItem`]; the owner's.
        AppConfig = 7 => "APP_CONFIG",
        /// [`super::MapWriteBatch`]: writes to named maps, accepted by every group kind.
        MapWrite = 16 => "MAP_WRITE",
        /// [`super::CommitteeItem`]: only while a committee with a leader orders the group.
        Committee = 17 => "COMMITTEE",
        /// [`super::ParallelItem`]: only in groups whose blocks have format 3 or a newer one.
        Parallel = 18 => "PARALLEL",
        /// [`super::WritersItem`]: only in groups whose blocks have format 4 or a newer one.
        Writers = 19 => "WRITERS",
        /// [`crate::governance::Message`]: only in groups whose blocks have format 5 or a newer one.
        Govern = 20 => "GOVERN",
    }
}

enumeration! {
    /// Where quorum keeps a trx; always `Chain` here.
    TrxStorageType {
        Chain = 0 => "CHAIN",
        Cache = 1 => "CACHE",
    }
}

enumeration! {
    /// What a member announces itself as.
    AnnounceType {
        AsUser = 0 => "AS_USER",
        AsProducer = 1 => "AS_PRODUCER",
    }
}

enumeration! {
    /// Whether an item adds or removes.
    ActionType {
        Add = 0 => "ADD",
        Remove = 1 => "REMOVE",
    }
}

enumeration! {
    /// How a consensus change ended. Its API text is that of [`crate::chain::consensus_change::ChangeResult`].
    ChangeConsensusResult {
        Success = 0 => "SUCCESS",
        Fail = 1 => "FAIL",
        Timeout = 2 => "TIMEOUT",
    }
}

enumeration! {
    /// What a [`super::ChainConfigItem`] sets.
    ChainConfigType {
        SetTrxAuthMode = 0 => "SET_TRX_AUTH_MODE",
        UpdDnyList = 1 => "UPD_DNY_LIST",
        UpdAlwList = 2 => "UPD_ALW_LIST",
    }
}

enumeration! {
    /// Default permission of a trx type.
    TrxAuthMode {
        FollowAlwList = 0 => "FOLLOW_ALW_LIST",
        FollowDnyList = 1 => "FOLLOW_DNY_LIST",
    }
}

enumeration! {
    /// Which of the two permission lists.
    AuthListType {
        AllowList = 0 => "ALLOW_LIST",
        DenyList = 1 => "DENY_LIST",
    }
}

enumeration! {
    /// Type of an application setting.
    AppConfigType {
        Int = 0 => "INT",
        Bool = 1 => "BOOL",
        String = 2 => "STRING",
    }
}

enumeration! {
    /// What a [`super::MapWrite`] does.
    MapWriteOp {
        Put = 0 => "PUT",
        Delete = 1 => "DELETE",
        CompareAndSet = 2 => "COMPARE_AND_SET",
        /// Adds the value, a signed number of 8 bytes, to the [number](crate::state::number) that the key has. From format 5 on.
        Add = 3 => "ADD",
        /// Puts the value if the key has a value whose version is `expected`, in 12 bytes. From format 5 on.
        SetIfVersion = 4 => "SET_IF_VERSION",
    }
}
