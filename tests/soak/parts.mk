# The parts of `make soak`. Each test is in one part, and each part must end within 30 minutes on
# two cores. CONTRIBUTING.md says what they check, and which of them a release needs.

SOAK_ALONE = $(PYTEST) -m soak $(ARGS)
SOAK = $(SOAK_ALONE) -n $(E2E_JOBS) --dist=worksteal
REAL_NODE := tests/e2e/kubelet/test_real_node.py
SCALE_DOWN := tests/e2e/serving/test_scale_down.py
REAL_SERVERS := tests/e2e/serving/test_real_servers.py
VLLM := tests/e2e/serving/test_vllm.py
VLLM_PROXY := tests/e2e/serving/test_vllm_proxy.py

.PHONY: $(addprefix soak-,install image upgrade memory properties simulations autoscaler tide races \
	strays kubelet llama vllm vllm-proxy replicas scale-down kueue topology lives verify)

soak-install: controlplane kubectl
	$(SOAK) tests/e2e/chart

soak-image: controlplane kubectl kubelet test-image
	$(SOAK) tests/e2e/kubelet/test_image*.py

soak-upgrade: controlplane kubectl kubelet haproxy
	$(SOAK) tests/soak $(REAL_SERVERS) -k "mixed_replicas or upgrade"

soak-memory: controlplane
	$(SOAK) tests/soak -k "not mixed_replicas"

soak-properties: setup
	$(PYTEST) -n $(JOBS) --dist=worksteal --hypothesis-profile=soak -m hypothesis $(ARGS)

soak-simulations: setup
	$(PYTEST) -n $(JOBS) --dist=worksteal -m "soak and not hypothesis" --ignore=tests/e2e --ignore=tests/soak $(ARGS)

soak-autoscaler: addons operators kubectl
	$(SOAK) tests/e2e/autoscaler

soak-tide: addons kubectl
	$(SOAK) tests/e2e/tide

soak-races: controlplane kubectl kubelet
	$(SOAK) $(REAL_NODE) -k "during_allocate or bypasses"

soak-strays: controlplane kubectl kubelet
	$(SOAK) $(REAL_NODE) -k stray

soak-kubelet: controlplane kubectl kubelet
	$(SOAK) $(REAL_NODE) tests/e2e/extender -k "not (during_allocate or bypasses or stray)"

soak-llama: controlplane kubectl kubelet llama-server
	$(SOAK) $(REAL_SERVERS) -k "not upgrade"

# Starting vLLM takes a whole core, so these run one after another.
soak-vllm: controlplane kubectl kubelet vllm
	$(SOAK_ALONE) $(VLLM)

soak-vllm-proxy: controlplane kubectl kubelet haproxy vllm
	$(SOAK_ALONE) $(VLLM_PROXY)

soak-replicas: keda kubectl kubelet haproxy
	$(SOAK) tests/e2e/replicas tests/e2e/serving --ignore=$(REAL_SERVERS) --ignore=$(SCALE_DOWN) --ignore=$(VLLM) \
		--ignore=$(VLLM_PROXY)

soak-scale-down: controlplane kubectl kubelet haproxy
	$(SOAK) $(SCALE_DOWN)

# One of these times the controllers, so they run one after another.
soak-kueue: addons operators kubectl
	$(SOAK_ALONE) tests/e2e/queues -k test_kueue_

soak-topology: addons operators kubectl
	$(SOAK) tests/e2e/queues tests/e2e/cli -k "not (test_kueue_ or test_lives or test_verify)"

soak-lives: operators kubectl
	$(SOAK_ALONE) tests/e2e/cli/test_lives.py

soak-verify: controlplane kubectl
	$(SOAK_ALONE) tests/e2e/cli/test_verify.py
