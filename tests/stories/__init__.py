"""Stories of ordinary events that a seed generates. They run on real nodes, and check promises after each step."""
