"""Real nodes under faults, with clients whose histories are checked: docs/develop/testing.md#torture."""
