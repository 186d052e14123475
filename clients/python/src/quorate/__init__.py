"""A client for quorate that verifies a node's answers down to the group's seed."""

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
from .results import ANY, Change, Post, Progress, Receipt, Value, Write

__all__ = [
    "ANY",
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
