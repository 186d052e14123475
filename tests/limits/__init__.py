"""The limits of docs/reference, tried against a real node with capped memory: docs/develop/limits.md."""
