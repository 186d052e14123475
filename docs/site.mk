# The manual as a site, its generated page, and the trial of its page on updates.
.PHONY: docs docs-tools routes test-docs check-update

DOCS_PYTHON := PATH="$(CURDIR)/target/mdbook/bin:$(CURDIR)/target/lychee/bin:$$PATH" python3 -B

docs-tools:
	.ci/setup deb:python3 conda:mdbook=mdbook=0.5.2 conda:lychee=lychee=0.23.0

docs: docs-tools ## Build the manual as a site in target/site, and check its links. Needs micromamba.
	$(DOCS_PYTHON) docs/site/build.py . target/site

routes: test-build ## Generate docs/reference/routes.md from a node's /openapi.json.
	QUORATE_BIN=$(TESTED) PYTHONPATH=tests $(DOCS_PYTHON) docs/site/routes.py

test-docs: docs test-build $(LINTERS)/.installed ## `make docs`; that broken links fail it; that routes.md is up to date; the walk-through with curl.
	.ci/setup deb:curl deb:jq
	$(LINTERS)/bin/mypy --strict docs/site/build.py docs/site/routes.py docs/site/quorum_api_test.py
	QUORATE_BIN=$(TESTED) PYTHONPATH=tests $(DOCS_PYTHON) -m unittest discover -s docs/site -p '*_test.py' -v

check-update: program $(OLD) $(OLD_CLIENTS) $(HARNESS)/.installed ## Update four nodes from OLD to PROGRAM under load, by the manual's steps; upgrades with OLD.
	$(HARNESS_PYTHON) tests/compat/update.py $(OLD) $(PROGRAM)
	$(HARNESS_PYTHON) tests/compat/revised.py check $(PROGRAM) $(dir $(OLD_CLIENTS)) $(OLD)
