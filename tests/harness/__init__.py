"""What the tests in Python share: `node` starts the program, and `api` sends requests and waits."""
