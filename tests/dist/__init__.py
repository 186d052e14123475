"""Trials of the files that `make dist` makes, which are in the directory QUORATE_DIST."""
