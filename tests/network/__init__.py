"""Real nodes on machines that are cut off, move, or lose the node through which they met: `make test-network`.

`make test-production` runs the manual's page about production on such machines, and `make test-transfers` sends
large files between the firms of that page.
"""
