"""A client for quorate that verifies a node's answers down to the group's seed or an anchor."""

from ._writes import PendingPost
from .client import Client
from .errors import (
    ClientClosed,
    ConditionFailed,
    InvalidInput,
    MissingHistory,
    NodeError,
    NotFinal,
    QuorateError,
    Rejected,
    StaleAnswer,
    Unreachable,
    Unverifiable,
    VerificationFailed,
)
from .group import Group
from .offline import check_proof
from .results import ANY, Change, Post, Progress, Proved, Receipt, Value, Write
from .signer import Signer
from .verify.basis import Basis

__all__ = [
    "ANY",
    "Basis",
    "Change",
    "Client",
    "ClientClosed",
    "ConditionFailed",
    "Group",
    "InvalidInput",
    "MissingHistory",
    "NodeError",
    "NotFinal",
    "PendingPost",
    "Post",
    "Progress",
    "Proved",
    "QuorateError",
    "Receipt",
    "Rejected",
    "Signer",
    "StaleAnswer",
    "Unreachable",
    "Unverifiable",
    "Value",
    "VerificationFailed",
    "Write",
    "check_proof",
]
