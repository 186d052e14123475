# The commands of the README, nothing else. Each installs what it needs itself.
#
# docs/develop/building.md says what is built how, and why.
SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help

VENV := target/clients
CLIENTS := $(VENV)/.installed
LINTERS := target/linters
# npm writes this file when it has installed everything.
JS_CLIENTS := tests/clients/js/node_modules/.package-lock.json

# Where `install` puts everything. Packagers set DESTDIR, too: a folder that stands for the root.
PREFIX := /usr/local
DESTDIR :=
# The program that `install` and `deb` take. quorate-lab is beside it. They build both unless another is named.
PROGRAM := target/release/quorate

.PHONY: help demo install deb lab program test test-clients test-web test-network test-services lint bench sim-long fmt

help: ## Show this list.
	@grep -hE '^[a-z-]+:.*## ' $(MAKEFILE_LIST) | sed -E 's/:.*## /\t/' | expand -t 16

demo: ## Build, and run a whole network on this machine (Ctrl-C ends it).
	.ci/setup build
	cargo build --profile demo --locked --workspace --bins
	./target/demo/quorate dev

install: program ## Install the program, shell completions and man pages in PREFIX (/usr/local).
	packaging/install "$(PROGRAM)" "$(DESTDIR)$(PREFIX)"

deb: program ## Make a Debian package with a systemd service, in target/.
	packaging/deb "$(PROGRAM)" target

lab: program ## Build quorate-lab, which `quorate sim`, `scenario` and `bench` start.

# Each program has its own command, so that `quorate` gets no feature of the simulator.
# `sudo make install` has no cargo: it takes what the user has built before.
program:
ifeq ($(origin PROGRAM),file)
	@if command -v cargo >/dev/null || [ ! -x $(PROGRAM) ]; then \
	    .ci/setup build; \
	    cargo build --release --locked --bin quorate; \
	    cargo build --release --locked -p quorate-lab; \
	fi
endif

test: ## Every test, those with real processes included.
	.ci/setup build proxy age
	cargo build --locked --workspace --bins
	@if cargo nextest --version >/dev/null 2>&1; then \
	    QUORATE_BIN=$(CURDIR)/target/debug/quorate cargo nextest run --locked --workspace; \
	    cargo nextest run --locked --workspace --features quorate-simulator/mutants --test mutants; \
	else \
	    QUORATE_BIN=$(CURDIR)/target/debug/quorate cargo test --locked --workspace --lib --bins --tests; \
	    cargo test --locked --workspace --features quorate-simulator/mutants --test mutants; \
	fi

test-clients: $(CLIENTS) $(JS_CLIENTS) ## Third-party clients in Python and JavaScript against real nodes.
	cargo build --locked --workspace --bins
	cargo build --locked --workspace --example ccf_ledger
	QUORATE_BIN=$(CURDIR)/target/debug/quorate $(VENV)/bin/python -m unittest discover \
	    --start-directory tests/clients --pattern '*_test.py' --verbose
	cd tests/clients/js && QUORATE_BIN=$(CURDIR)/target/debug/quorate npm test

$(CLIENTS): tests/clients/requirements.txt
	.ci/setup build python
	python3 -m venv $(VENV)
	$(VENV)/bin/pip install --quiet --disable-pip-version-check -r tests/clients/requirements.txt
	touch $@

$(JS_CLIENTS): tests/clients/js/package-lock.json
	.ci/setup node
	cd tests/clients/js && npm ci

test-web: ## The dashboard: lints, its checks of proofs, and a browser on real networks.
	.ci/setup build web
	cargo build --locked --workspace --bins
	cd web && npm ci && npm run lint && npm run check-build && \
	    QUORATE_BIN=$(CURDIR)/target/debug/quorate npm run test-all

test-services: ## Copies into real servers (PostgreSQL, NATS) that are killed again and again.
	.ci/setup build services buckets
	cargo build --locked --workspace --bins
	QUORATE_BIN=$(CURDIR)/target/debug/quorate cargo test --locked --workspace --test suite -- \
	    --ignored --test-threads 1 services::

# The long form loads fifteen nodes at once. Without optimisation they would not get far on a few cores.
test-network: PROFILE = $(if $(filter short,$(QUORATE_TEST_FORM)),dev,release)
test-network: ## Real nodes in network namespaces that are cut, moved and loaded. Needs root.
	.ci/setup build network
	cargo build --profile $(PROFILE) --locked --workspace --bins
	QUORATE_BIN=$(CURDIR)/target/$(PROFILE:dev=debug)/quorate cargo test --locked --workspace --test suite -- \
	    --ignored --test-threads 1 --nocapture network::

$(LINTERS)/.installed: .ci/linters.txt
	.ci/setup python
	python3 -m venv $(LINTERS)
	$(LINTERS)/bin/pip install --quiet --disable-pip-version-check -r $<
	touch $@

# mypy takes the two folders separately, because each has a module `node`.
lint: $(LINTERS)/.installed ## Format and lints of Rust and Python, warnings are errors.
	.ci/setup build
	$(LINTERS)/bin/ruff format --check
	$(LINTERS)/bin/ruff check
	$(LINTERS)/bin/mypy tests/clients
	$(LINTERS)/bin/mypy tests/compat
	cargo fmt --all --check
	cargo clippy --locked --workspace --all-targets -- -D warnings
	cargo clippy --locked -p quorate-cli -- -D warnings

fmt: $(LINTERS)/.installed ## Format the code.
	$(LINTERS)/bin/ruff format
	cargo fmt --all

bench: program ## The figures of docs/develop/benchmarks.md.
	.ci/setup build etcd
	$(PROGRAM) bench load --seconds 60 --clients 2400 --write docs/develop/benchmarks.md
	$(PROGRAM) bench load --protocol bft --seconds 30 --half-load --kill --write docs/develop/benchmarks.md
	$(PROGRAM) bench kv --kill-leader --retire-leader --write docs/develop/benchmarks.md

sim-long: program ## Ten thousand seeds of the simulator for each protocol.
	$(PROGRAM) sim --protocol poa --nodes 4 --faulty 1 --seeds 5000
	$(PROGRAM) sim --protocol poa --nodes 7 --faulty 2 --seeds 5000
	$(PROGRAM) sim --protocol bft --nodes 4 --faulty 1 --seeds 5000
	$(PROGRAM) sim --protocol bft --nodes 7 --faulty 2 --seeds 5000
	$(PROGRAM) sim --protocol cft --nodes 3 --seeds 5000
	$(PROGRAM) sim --protocol cft --nodes 5 --seeds 5000
	cargo test --locked --workspace --lib -- model::tests --ignored --nocapture
