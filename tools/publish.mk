# What the workflow runs for a tag. REGISTRY is a host and an owner, such as ghcr.io/example.
# PLAIN_HTTP=1 is for a registry without TLS.

PLATFORMS ?= linux/amd64,linux/arm64
BUILDAH ?= buildah
VERSION = $(shell sed -n 's/^__version__ = "\(.*\)"/\1/p' src/springtide/__init__.py)
HELM = $(shell $(BIN)/python -c 'from tools.kubectl import helm_path; print(helm_path())')
# GitHub allows capitals in an owner's name, and registries do not.
OWNER_PATH = $(shell echo '$(or $(REGISTRY),$(error Set REGISTRY, as in REGISTRY=ghcr.io/OWNER))' | tr A-Z a-z)
LOGIN = --username "$$REGISTRY_USER" --password-stdin $(firstword $(subst /, ,$(OWNER_PATH)))
BUILDAH_TLS = $(if $(PLAIN_HTTP),--tls-verify=false)
HELM_TLS = $(if $(PLAIN_HTTP),--plain-http)
MANIFEST := localhost/springtide-release

.PHONY: publish check-tag emulator login publish-image publish-chart publish-wheel

# In this order, nothing that is published names something that is not.
publish: ## Publish the image, the chart and the wheel (REGISTRY=ghcr.io/OWNER TAG=vVERSION; needs buildah, QEMU and gh)
	$(MAKE) publish-image
	$(MAKE) publish-chart
	$(MAKE) publish-wheel

check-tag:
	@test "$$TAG" = v$(VERSION) || { echo "TAG is '$$TAG', but this source is v$(VERSION)." >&2; exit 1; }

# For a disposable machine: the package registers QEMU with the kernel, so that it runs arm64 programs.
emulator:
	sudo apt-get update -qq
	sudo apt-get install -qq --yes buildah qemu-user-static

login: kubectl
	printenv REGISTRY_PASSWORD | $(BUILDAH) login $(BUILDAH_TLS) $(LOGIN)
	printenv REGISTRY_PASSWORD | $(HELM) registry login $(HELM_TLS) $(LOGIN)

# A build adds to an existing list, so one that a failed run has left must go first.
publish-image: check-tag
	@$(BUILDAH) manifest rm $(MANIFEST) >/dev/null 2>&1 || true
	$(BUILDAH) build --platform $(PLATFORMS) --manifest $(MANIFEST) $(BUILD_OPTIONS) .
	$(BUILDAH) manifest push --all --rm $(BUILDAH_TLS) $(MANIFEST) docker://$(OWNER_PATH)/springtide:$(VERSION)

publish-chart: check-tag kubectl
	$(BIN)/python -m tools.package_chart build --repository $(OWNER_PATH)/springtide
	$(HELM) push $(HELM_TLS) build/springtide-$(VERSION).tgz oci://$(OWNER_PATH)/charts

publish-wheel: check-tag setup
	$(BIN)/hatchling build --target wheel
	gh release create v$(VERSION) dist/springtide-$(VERSION)-py3-none-any.whl --verify-tag \
		--title "Springtide $(VERSION)" --notes "CHANGELOG.md has the changes and the upgrade steps."
