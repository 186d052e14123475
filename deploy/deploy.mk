# The Helm chart, the Compose file and the monitoring files. tests/deploy has their tests.
DEPLOY_PYTHON := target/deploy-python
DEPLOY_TOOLS := helm=kubernetes-helm=4 docker-compose=docker-compose=5 kube-apiserver=kubernetes-server=1.34 \
    kubectl=kubernetes-client=1.34
DEPLOY_PATH := $(subst $() ,,$(foreach tool,$(DEPLOY_TOOLS),$(CURDIR)/target/$(firstword $(subst =, ,$(tool)))/bin:))
# One module at a time, such as `make test-deploy DEPLOY_TESTS=compose`.
DEPLOY_TESTS := alerts chart compose cluster

.PHONY: test-deploy check-deploy

$(DEPLOY_PYTHON)/.installed: tests/deploy/requirements.txt
	.ci/setup python
	python3 -m venv $(DEPLOY_PYTHON)
	$(DEPLOY_PYTHON)/bin/pip install --quiet --disable-pip-version-check -r $<
	touch $@

# Each module has its own namespaces. They mostly wait, so they run at the same time.
test-deploy: test-build $(DEPLOY_PYTHON)/.installed $(LINTERS)/.installed ## Chart, Compose file, alerts and dashboard with real nodes. Needs root.
	.ci/setup postgres deb:etcd-server deb:iproute2 deb:openssl deb:prometheus $(addprefix conda:,$(DEPLOY_TOOLS))
	$(LINTERS)/bin/mypy --strict --python-executable $(DEPLOY_PYTHON)/bin/python tests/deploy/*.py
	printf 'deploy.%s_test\n' $(DEPLOY_TESTS) | PATH="$(DEPLOY_PATH)$$PATH" PYTHONPATH=tests QUORATE_BIN=$(TESTED) \
	    xargs --max-procs 0 --max-args 1 unshare --net --pid --mount-proc --kill-child \
	    $(DEPLOY_PYTHON)/bin/python -W ignore::ResourceWarning -m unittest

check-deploy: ## The chart under updates, evictions and the loss of all pods. Needs root.
	$(MAKE) test-deploy QUORATE_TEST_FORM=long DEPLOY_TESTS=cluster
