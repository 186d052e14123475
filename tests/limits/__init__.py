"""The limits of the manual, tried against a real node with capped memory: docs/develop/testing.md."""
