"""A client for quorate that verifies a node's answers down to the group's seed."""

from .client import Client
from .errors import (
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
from .group import Group, PendingPost
from .results import ANY, Change, Post, Receipt, Value, Write

__all__ = [
    "ANY",
    "Change",
    "Client",
    "ConditionFailed",
    "Group",
    "InvalidInput",
    "MissingHistory",
    "NodeError",
    "NotFinal",
    "PendingPost",
    "Post",
    "QuorateError",
    "Receipt",
    "Rejected",
    "StaleAnswer",
    "Unreachable",
    "Unverifiable",
    "Value",
    "VerificationFailed",
    "Write",
]
