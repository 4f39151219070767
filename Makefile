# Run `make` to list the targets. Each installs its own prerequisites.
# Requires Python 3.14. Works offline once set up.

PYTHON ?= python3.14
VENV ?= .venv
ARGS ?=
JOBS ?= auto
E2E_JOBS ?= 2
SINCE ?= origin/main
MATRIX ?= 1.30 1.32 1.33 1.34
MATRIX_TESTS := tests/e2e/extender/test_matrix.py tests/e2e/gang/test_gang_dra_versions.py \
	tests/e2e/chart/test_policy.py tests/e2e/replicas/test_own_pod_policy.py
IMAGE ?= springtide
PLATFORM ?= linux/amd64
BUILDER ?= $(shell command -v docker || command -v podman || command -v buildah)
CACHE := $(or $(XDG_CACHE_HOME),$(HOME)/.cache)/springtide

BIN := $(VENV)/bin
# Stamps are written last, so that an interrupted installation is repeated.
LOCKED := $(VENV)/.locked
INSTALLED := $(VENV)/.installed
DEV_INSTALLED := $(VENV)/.dev-installed
# Compiling every dependency takes longer than installing it, so the demo caches bytecode on first import.
unexport PYTHONDONTWRITEBYTECODE
PIP_INSTALL := $(BIN)/python -m pip install --quiet --disable-pip-version-check --no-compile --no-deps
PYTEST := $(BIN)/python -m pytest
COMPILE := $(BIN)/uv pip compile --universal --generate-hashes --no-annotate \
	--custom-compile-command "make lock" --quiet

.DEFAULT_GOAL := help
.DELETE_ON_ERROR:

.PHONY: help
help: ## List the targets
	@awk -F ':.*## ' '/^[a-z0-9-]+:.*## / { printf "make %-12s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

.PHONY: setup
setup: $(DEV_INSTALLED) $(INSTALLED) ## Create .venv with the development tools (PYTHON=PATH selects the interpreter)

$(LOCKED): .python-version requirements/run.txt requirements/build.txt
	@rm -f $(LOCKED) $(INSTALLED)
	@$(PYTHON) -c 'import sys; sys.exit(sys.version_info[:2] != (3, 14))' || { \
		echo "Python 3.14 is required, and $(PYTHON) is missing or another version. Install it, as with" \
			"'uv python install 3.14', or select one with 'make setup PYTHON=PATH'." >&2; exit 1; }
	$(PYTHON) -m venv --clear $(VENV)
	$(PIP_INSTALL) --require-hashes -r requirements/run.txt -r requirements/build.txt
	@touch $@

$(DEV_INSTALLED): $(LOCKED) requirements/dev.txt
	$(PIP_INSTALL) --require-hashes -r requirements/dev.txt
	@$(BIN)/python -m compileall -qq -j 0 -x /tests/ $(VENV)/lib || true
	@touch $@

$(INSTALLED): $(LOCKED) pyproject.toml
	@rm -f $@
	$(PIP_INSTALL) --no-build-isolation --editable .
	@$(BIN)/python -m compileall -q -j 0 src/springtide
	@touch $@

.PHONY: demo
demo: $(INSTALLED) ## Install the runtime dependencies and take the tour, without a cluster
	@$(BIN)/springtide demo $(ARGS)

.PHONY: test
test: setup ## Run the quick tests, in parallel (ARGS="tests/unit -k memory" selects some)
	$(PYTEST) -n $(JOBS) -m "not e2e and not exhaustive and not soak" --ignore=tests/e2e --ignore=tests/work $(ARGS)

.PHONY: work
work: setup ## Count the calls that each report and server makes, and fail if they have grown
	$(PYTEST) -n $(JOBS) --dist=worksteal tests/work $(ARGS)

.PHONY: exhaustive
exhaustive: setup ## Run the slower tests that need no cluster, and all the cases of which `make test` runs a sample
	$(PYTEST) -n $(JOBS) --dist=worksteal -m "exhaustive and not e2e and not soak" $(ARGS)

.PHONY: coverage
coverage: setup ## Run the tests and report branch coverage
	$(BIN)/coverage run -m pytest --hypothesis-profile=soak -m "not e2e and not soak" $(ARGS)
	$(BIN)/coverage report

.PHONY: check
check: setup ## Check format, lint, types, layers and the rules of tools/tidy.py
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/mypy
	$(BIN)/lint-imports
	$(BIN)/python tools/tidy.py

.PHONY: format
format: setup ## Format the code and apply the safe fixes of the linter
	$(BIN)/ruff check --fix-only .
	$(BIN)/ruff format .

.PHONY: bench
bench: setup ## Run the benchmarks that ARGS names
	$(BIN)/python bench/run.py $(ARGS)

.PHONY: golden
golden: setup ## Regenerate the golden files; review the diff before committing
	SPRINGTIDE_REGENERATE=1 $(BIN)/python -m pytest tests/golden $(ARGS)

.PHONY: schema
schema: setup ## Regenerate the JSON Schemas and OpenAPI documents in docs/schema
	$(BIN)/python tools/schema.py plan > docs/schema/plan.v1alpha1.json
	$(BIN)/python tools/schema.py consolidate > docs/schema/consolidate.v1alpha1.json
	$(BIN)/python tools/schema.py why > docs/schema/why.v1alpha1.json
	$(BIN)/python tools/schema.py why-wait > docs/schema/why-wait.v1alpha1.json
	$(BIN)/python tools/schema.py headroom > docs/schema/headroom.v1alpha1.json
	$(BIN)/python tools/schema.py usage > docs/schema/usage.v1alpha1.json
	$(BIN)/python tools/schema.py bench > docs/schema/bench.v1alpha1.json
	$(BIN)/python tools/schema.py gang-plan > docs/schema/gang-plan.v1alpha1.json
	$(BIN)/python tools/schema.py gang-simulate > docs/schema/gang-simulate.v1alpha1.json
	$(BIN)/python tools/schema.py replay > docs/schema/replay.v1alpha1.json
	$(BIN)/python tools/schema.py profile > docs/schema/profile.v1alpha1.json
	$(BIN)/python tools/schema.py extender > docs/schema/extender.openapi.json
	$(BIN)/python tools/schema.py simulation > docs/schema/simulation.openapi.json

.PHONY: crds
crds: setup ## Regenerate deploy/crds
	$(BIN)/python tools/crd.py > deploy/crds/deviceprofiles.springtide.io.yaml

.PHONY: chart
chart: kubectl ## Regenerate the chart's schema and data files, the plain manifests in deploy, and the table of kinds
	$(BIN)/python tools/kind_table.py
	$(BIN)/python -m tools.chart

.PHONY: dist
dist: kubectl ## Build the sdist, the wheel and the chart into dist
	$(BIN)/hatchling build --clean
	$(BIN)/python -m tools.package_chart dist

BUILD_OPTIONS = --build-arg SPRINGTIDE_COMMIT=$$(git describe --always --dirty --exclude='*' 2>/dev/null) \
	$(if $(BASE),--build-arg BASE=$(BASE)) $(ARGS)

.PHONY: image
image: ## Build the container image (IMAGE=name:tag; PLATFORM=linux/arm64 replaces linux/amd64; BASE=image replaces the base)
	$(or $(BUILDER),$(error Install docker, podman or buildah)) build --platform $(PLATFORM) --tag $(IMAGE) $(BUILD_OPTIONS) .

include tools/publish.mk

.PHONY: test-image
test-image: setup ## Build the image for the tests into build/image.tar, without a registry (needs root, buildah and debootstrap)
	@$(BIN)/python -m tools.image

.PHONY: pages
pages: setup ## Regenerate the navigation, the references and the tables of speed and memory
	$(BIN)/python -m tools.pages

.PHONY: docs
docs: setup ## Build the documentation site into build/site; fails on broken links
	$(BIN)/zensical build --clean --strict

.PHONY: ui
ui: ## Refresh the UI's copy of Preact, and format and lint its scripts (needs Node)
	npm ci --silent --no-audit --ignore-scripts
	{ echo '/* Preact, copied by `make ui`.'; cat node_modules/preact/LICENSE; echo '*/'; \
		grep -v sourceMappingURL node_modules/preact/dist/preact.mjs; } > src/springtide/apps/ui/static/preact.mjs
	npx biome check --write

.PHONY: kubectl
kubectl: setup ## Download kubectl and helm for the tests into the user's cache
	@$(BIN)/python tools/kubectl.py

.PHONY: helm3
helm3: $(CACHE)/helm-3/bin/helm ## Download Helm 3 for the tests into the user's cache (needs micromamba)

$(CACHE)/helm-3/bin/helm:
	micromamba create --quiet --yes --prefix $(CACHE)/helm-3 --override-channels \
		--channel conda-forge 'kubernetes-helm=3.19'

.PHONY: controlplane
controlplane: setup ## Build the test control plane into the user's cache (needs Go)
	@$(BIN)/python tools/controlplane/build.py

.PHONY: kubelet
kubelet: setup ## Download a kubelet and containerd for the tests into the user's cache (needs micromamba and Debian)
	@$(BIN)/python -m tools.kubelet

.PHONY: haproxy
haproxy: setup ## Download HAProxy for the tests into the user's cache (needs Debian)
	@$(BIN)/python -m tools.servers haproxy

.PHONY: llama-server
llama-server: setup ## Download llama-server for the tests into the user's cache (needs micromamba and 1 GB)
	@$(BIN)/python -m tools.servers llama-server

.PHONY: vllm
vllm: setup ## Download vLLM and two tokenizers for the tests into the user's cache (needs 10 GB)
	@$(BIN)/python -m tools.servers vllm

.PHONY: addons
addons: controlplane ## Build kwok, Karpenter and Cluster API into the user's cache (needs Go)
	@$(BIN)/python -m tools.addons.build

.PHONY: operators
operators: controlplane ## Build JobSet, LeaderWorkerSet and KubeRay into the user's cache (needs Go)
	@$(BIN)/python -m tools.addons.build jobset lws kuberay

.PHONY: keda
keda: controlplane ## Build KEDA into the user's cache (needs Go)
	@$(BIN)/python -m tools.addons.build keda keda-adapter

.PHONY: sandbox
sandbox: controlplane $(if $(filter tidal,$(ARGS)),kubectl) ## Run a local cluster with simulated GPU nodes, the extender and the autoscaler; ARGS=tidal plays a peak with all servers (needs Go)
	@$(BIN)/python -m tools.addons.build kwok
	@command -v kubectl >/dev/null || $(BIN)/python tools/kubectl.py
	@$(BIN)/python -m tools.sandbox $(ARGS)

.PHONY: smoke
smoke: controlplane kubectl ## Run one main path of each component against a real control plane (needs Go)
	@$(BIN)/python -m tools.addons.build kwok
	$(PYTEST) -n $(E2E_JOBS) -m smoke tests/e2e $(ARGS)

# Comes before the control plane, so that nobody waits for its build in vain.
.PHONY: compat-system
compat-system: setup
	@$(BIN)/python -m tests.compat.harness.prerequisites

.PHONY: compat
compat: compat-system controlplane ## Check the stored data of every release, and the last one's interface; ARGS=0.4.0 selects a suite (needs Linux, openssl and Go)
	$(BIN)/python -m tests.compat $(ARGS)

.PHONY: freeze
freeze: compat-system controlplane ## Record a new release's stored data and interface, for `make compat` (needs Linux, openssl and Go)
	$(BIN)/python -m tests.compat.freezing

.PHONY: changed
changed: setup ## Run the slow checks that your changes touch (SINCE=commit; ARGS=--list only lists them)
	@$(BIN)/python -m tools.parts --since=$(SINCE) $(ARGS)

.PHONY: slow-checks
slow-checks: setup ## Run all slow checks, or resume them; ARGS="e2e-gang soak" names some, ARGS=--list lists them
	@$(BIN)/python -m tools.parts $(ARGS)

.PHONY: nightly
nightly: setup ## Run the slow checks whose turn it is today
	@$(BIN)/python -m tools.parts --night=$$(date -u +%F) $(ARGS)

.PHONY: e2e
e2e: controlplane addons kubectl helm3 kubelet haproxy ## Run the tests against a real control plane, kubelet, etcd and Prometheus (needs Go)
	$(PYTEST) -n $(E2E_JOBS) -m e2e $(ARGS)

$(CACHE)/kubernetes-%/bin/kube-apiserver:
	micromamba create --quiet --yes --prefix $(CACHE)/kubernetes-$* --override-channels \
		--channel conda-forge kubernetes-server=$* etcd

.PHONY: e2e-matrix
e2e-matrix: controlplane kubectl $(MATRIX:%=$(CACHE)/kubernetes-%/bin/kube-apiserver) ## Run the extender's core scenarios, DRA and the admission policies on several Kubernetes versions (needs Go and micromamba)
	for version in $(MATRIX); do \
		KUBEBUILDER_ASSETS=$(CACHE)/kubernetes-$$version/bin SPRINGTIDE_KUBERNETES=$$version \
			$(PYTEST) --fail-on-skip $(MATRIX_TESTS) $(ARGS) || exit; \
	done
	$(PYTEST) --fail-on-skip $(MATRIX_TESTS) $(ARGS)

.PHONY: lock
lock: setup ## Compile requirements/*.txt from pyproject.toml (ARGS=--upgrade takes newer versions)
	$(COMPILE) --group build --output-file requirements/build.txt $(ARGS)
	$(COMPILE) pyproject.toml --output-file requirements/run.txt $(ARGS)
	$(COMPILE) pyproject.toml --group dev --output-file requirements/dev.txt $(ARGS)
	$(COMPILE) pyproject.toml --extra aws --extra grpc --constraint requirements/dev.txt \
		--output-file requirements/image.txt $(ARGS)

.PHONY: clean
clean: ## Remove the environment, caches and results
	rm -rf $(VENV) build dist htmlcov .cache .coverage .hypothesis .import_linter_cache .mypy_cache \
		.pytest_cache .ruff_cache
	find . -name __pycache__ -type d -prune -exec rm -rf {} +
