"""Checks proofs, without I/O. docs/reference/ledger-format*.md describe the bytes.

Every function raises `VerificationFailed` for input that does not hold.
"""
