"""Checks proofs, without I/O. docs/spec describe the bytes.

Every function raises `VerificationFailed` for input that does not hold.
"""
