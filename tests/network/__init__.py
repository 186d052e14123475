"""Real nodes on machines that are cut off, move, or lose the node through which they met: `make test-network`."""
