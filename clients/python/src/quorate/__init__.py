"""A client for quorate that verifies a node's answers down to the group's seed or an anchor."""

from ._writes import PendingPost
from .client import Client
from .errors import (
    ClientClosed,
    ConditionFailed,
    InvalidInput,
    MissingHistory,
    NodeError,
    NotAdmitted,
    NotFinal,
    QuorateError,
    QuotaExceeded,
    Rejected,
    StaleAnswer,
    Unreachable,
    Unverifiable,
    VerificationFailed,
)
from .governance import Governance
from .group import Group
from .offline import check_proof
from .results import (
    ANY,
    Change,
    Invitation,
    Member,
    NamedKey,
    Owners,
    Post,
    Progress,
    Proposal,
    ProposalChange,
    Proved,
    Receipt,
    Value,
    Vote,
    Write,
)
from .signer import Signer
from .verify.basis import Basis

__all__ = [
    "ANY",
    "Basis",
    "Change",
    "Client",
    "ClientClosed",
    "ConditionFailed",
    "Governance",
    "Group",
    "InvalidInput",
    "Invitation",
    "Member",
    "MissingHistory",
    "NamedKey",
    "NodeError",
    "NotAdmitted",
    "NotFinal",
    "Owners",
    "PendingPost",
    "Post",
    "Progress",
    "Proposal",
    "ProposalChange",
    "Proved",
    "QuorateError",
    "QuotaExceeded",
    "Receipt",
    "Rejected",
    "Signer",
    "StaleAnswer",
    "Unreachable",
    "Unverifiable",
    "Value",
    "VerificationFailed",
    "Vote",
    "Write",
    "check_proof",
]
