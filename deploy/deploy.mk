# Deployment and release targets; included by the root Makefile. All output goes to ./dist, and is
# reproducible for a given commit and Go version.

.PHONY: chart-test cross displays-test e2e-kube deploy-test archives packages packages-test migration-test image release release-tag

VERSION := $(shell sed -n 's/^const Version = "\(.*\)"/\1/p' internal/build/build.go)
ETCD_VERSION := $(shell sed -n 's/^const Version = "\(.*\)"/\1/p' node/api/call/cluster.go)
# The package of an untagged commit sorts after those of earlier commits. It sorts before the release
# of a -dev version, as apt and dnf sort ~ first, and after that of any other version.
UNTAGGED := $(if $(findstring -dev,$(VERSION)),$(subst -,~,$(VERSION)).,$(VERSION)+)$(shell TZ=UTC0 git log -1 --format=%cd --date=format-local:%Y%m%d%H%M%S 2>/dev/null || echo 0).$(subst -,.,$(COMMIT))
PACKAGED := $(if $(shell git tag --points-at HEAD v$(VERSION) 2>/dev/null),$(VERSION),$(UNTAGGED))
DIST    := $(CURDIR)/dist
ARCHES  ?= amd64 arm64
# All files get the commit's timestamp.
SOURCE_DATE_EPOCH ?= $(shell git log -1 --format=%ct 2>/dev/null || echo 0)

# The supported platforms. internal/lint/systems_test.go has the same list.
BINARY_TARGETS := linux/amd64 linux/arm64 darwin/arm64 windows/amd64
RELEASED := ./cmd/detcd ./cmd/detcdctl ./cmd/detcdutl ./cmd/detcd-proxy ./cmd/detcd-sim

LINUX   := $(ARCHES:%=$(DIST)/linux-%)
HOSTARCH := $(shell $(GO) env GOHOSTARCH)
HOST    := $(DIST)/linux-$(HOSTARCH)
ARCHIVED := $(LINUX:$(DIST)/%=%) $(filter-out linux-%,$(subst /,-,$(BINARY_TARGETS)))

deploy-test: _monitoring-test ## test the manifests, alerts, dashboards and release tooling in deploy/
	$(GO) test $(ALL) ./deploy
	cd deploy/compose && $(GO) vet . && $(GO) test .
	cd deploy/kubernetes && $(GO) vet . && $(GO) test .
	cd internal/decode/kinds && $(GO) vet . && $(GO) test .
	cd deploy/release && $(GO) vet ./... && $(GO) test -count=1 ./...

# -count=1, as Go's test cache ignores the files that the tests read from other modules. promtool is
# built without service discovery.
_monitoring-test:
	cd deploy/monitoring && $(GO) vet . && $(GO) test -count=1 . && GOFLAGS="$(GOFLAGS) -tags=remove_all_sd" $(GO) tool promtool test rules alerts_test.yaml

# `make test-rest` runs the same test without the alerts. The state with a full disk needs root.
displays-test: ui-check ## test that top, report, the web UI and the alerts agree (builds promtool, or PROMTOOL=PATH)
	[ -n "$(PROMTOOL)" ] || $(GO) -C deploy/monitoring build -tags=remove_all_sd -o $(abspath $(BIN))/ github.com/prometheus/prometheus/cmd/promtool
	DETCD_PROMTOOL=$(abspath $(or $(PROMTOOL),$(BIN)/promtool)) $(GO) test $(VETTED) -count=1 -v -timeout 30m -run TestDisplays_ ./internal/e2e

# The kube-apiserver versions to build, each in its own module. A first build takes up to one CPU
# hour.
KUBE := 1.36 1.37
APISERVERS := $(CURDIR)/$(BIN)/kubernetes

e2e-kube: ## test kube-apiserver on detcd with TLS (KUBE=1.37 for one version, SERVER=/path/to/etcd to test etcd)
	$(BUILD) -o $(BIN)/ ./cmd/detcd ./cmd/detcdutl
	@mkdir -p $(APISERVERS); for v in $(KUBE); do echo "build kube-apiserver $$v"; cd $(CURDIR)/deploy/kubernetes/e2e/apiserver-$$v && \
		$(GO) build -ldflags "-X k8s.io/component-base/version.gitVersion=$$($(GO) list -m -f '{{.Version}}' k8s.io/kubernetes)" -o $(APISERVERS)/kube-apiserver-$$v k8s.io/kubernetes/cmd/kube-apiserver || exit 1; done
	cd deploy/kubernetes/e2e && DETCDUTL=$(CURDIR)/$(BIN)/detcdutl DETCD_E2E_SERVER=$(or $(SERVER),$(CURDIR)/$(BIN)/detcd) KUBE_APISERVERS="$(KUBE:%=$(APISERVERS)/kube-apiserver-%)" $(GO) test -count=1 -timeout 60m -v .

# .ci/run reads HELM_PACKAGE. The container runtime has the versions of this system's release.
HELM_PACKAGE := kubernetes-helm=4.2.0
NODE_CONDA   := $(HELM_PACKAGE) $(KUBE_PACKAGE) $(subst server,client,$(KUBE_PACKAGE)) coredns=1.8.4
NODE_DEBS    := containerd runc containernetworking-plugins busybox-static
NODE         := $(abspath $(BIN))/node
CHART_TESTS  ?= .

chart-test: _chart-tools _chart-build ## test the Helm chart on a real kubelet (needs root, apt, micromamba and nft; CHART_TESTS=regexp)
	cd deploy/helm && ./node.sh $(NODE)/tools $(NODE)/bin ghcr.io/detcd/detcd:$(VERSION) \
		$(NODE)/bin/helm.test -test.v -test.parallel=4 -test.timeout=40m -test.run='$(CHART_TESTS)'

# The packages are only unpacked, so no service is installed.
_chart-tools:
	@[ "$$(cat $(NODE)/tools/list 2>/dev/null)" = "$(NODE_CONDA) $(NODE_DEBS)" ] || { \
		rm -rf $(NODE)/tools && mkdir -p $(NODE)/tools/deb && cd $(NODE)/tools && \
		micromamba create -q -y -p $$PWD/conda --override-channels -c conda-forge $(NODE_CONDA) && \
		apt-get download $(NODE_DEBS) && for p in *.deb; do dpkg -x $$p deb && rm $$p || exit 1; done && \
		echo "$(NODE_CONDA) $(NODE_DEBS)" >list; }

_chart-build:
	CGO_ENABLED=0 $(GO) build -o $(NODE)/bin/ ./cmd/detcd ./cmd/detcdctl ./cmd/detcdutl
	CGO_ENABLED=0 $(GO) test -c -o $(NODE)/bin/ ./deploy/helm

$(DIST)/%: FORCE # OS-ARCH, with the released binaries
	GOOS=$(word 1,$(subst -, ,$*)) GOARCH=$(word 2,$(subst -, ,$*)) $(BUILD) -trimpath -buildvcs=false -ldflags "-s $(LDFLAGS) -X github.com/detcd/detcd/sim.installedAs=detcd-sim" -o $@/ $(RELEASED)
FORCE:

cross: ## cross-compile the binaries for all supported platforms
	@for t in $(BINARY_TARGETS); do echo "build the binaries for $$t"; for p in $(RELEASED); do \
		GOOS=$${t%/*} GOARCH=$${t#*/} $(BUILD) -trimpath -o /dev/null $$p || exit 1; done; done

# The programs generate their own man pages and completions, so this needs Linux.
_shares: $(HOST)
	cd deploy/release && $(GO) run ./manual $(HOST) $(DIST)/share/man
	@for shell in bash zsh fish; do mkdir -p $(DIST)/share/$$shell && for p in detcdctl detcdutl; do \
		$(HOST)/$$p completion $$shell > $(DIST)/share/$$shell/$$p || exit 1; done; done

# Messages name pages by their path in the repository, so packages and archives keep that layout.
DOCS := README.md CHANGELOG.md SECURITY.md LICENSE docs/*.md docs/*.png deploy/README.md \
	deploy/alerts.yaml deploy/grafana/*.json deploy/kubeadm/*.yaml deploy/kubernetes/*.yaml \
	$(shell find deploy/helm/detcd -type f) deploy/helm/bitnami-values.yaml \
	deploy/systemd/* $(addprefix deploy/compose/,.env compose.yaml)

_dist-docs:
	@rm -rf "$(DIST)/doc" && mkdir -p "$(DIST)/doc"
	@cp --parents $(DOCS) "$(DIST)/doc"
	@sh deploy/release/unlink.sh "$(DIST)/doc"
	@chmod -R u=rwX,go=rX "$(DIST)/doc"
	@find "$(DIST)/doc" -exec touch -d @$(SOURCE_DATE_EPOCH) {} +

packages: $(LINUX) _shares _dist-docs ## build the .deb and .rpm packages (ARCHES="amd64 arm64")
	cd deploy/release && for arch in $(ARCHES); do for form in deb rpm; do \
		ARCH=$$arch VERSION="$(PACKAGED)" DIST=$(DIST) SOURCE_DATE_EPOCH=$(SOURCE_DATE_EPOCH) \
		$(GO) tool nfpm package --config nfpm.yaml --packager $$form --target $(DIST) || exit 1; done; done

image: $(LINUX) ## build the detcd and etcd-compatible images for `docker load` (PUSH=REPOSITORY, PUSH_ETCD=REPOSITORY)
	cd deploy/release && $(GO) run ./image -version $(VERSION) -etcd-version $(ETCD_VERSION) -commit "$(COMMIT)" -created $(SOURCE_DATE_EPOCH) \
		-push "$(PUSH)" -push-etcd "$(PUSH_ETCD)" -out $(DIST) $(foreach a,$(ARCHES),$(a)=$(DIST)/linux-$(a))

packages-test: ## test the images, compose.yaml and the .deb in an isolated copy of this system (needs root)
	$(MAKE) --no-print-directory image packages ARCHES=$(HOSTARCH)
	deploy/release/try.sh $(DIST) $(VERSION) "$(PACKAGED)" $(HOSTARCH)

migration-test: ## migrate three members and roll back, under systemd in isolated copies of this system (needs root)
	$(MAKE) --no-print-directory packages stock-etcd ARCHES=$(HOSTARCH) ETCD_VERSIONS=3.7
	deploy/release/try-migration.sh "$(DIST)/detcd_$(PACKAGED)-1_$(HOSTARCH).deb" $(STOCK_ETCD)/3.7

archives: $(ARCHIVED:%=$(DIST)/%) _dist-docs ## build a .tar.gz of the binaries and docs for each platform
	@for t in $(ARCHIVED); do echo "detcd_$(VERSION)_$$t.tar.gz" && rm -rf "$(DIST)/$$t/docs" "$(DIST)/$$t/deploy" && \
		cp -Rp $(DIST)/doc/. $(DIST)/$$t/ && tar -C $(DIST) --sort=name --mtime=@$(SOURCE_DATE_EPOCH) --owner=0 --group=0 --numeric-owner \
		--transform 's|^[^/]*|detcd-$(VERSION)|' -c $$t | gzip -9n > $(DIST)/detcd_$(VERSION)_$$t.tar.gz || exit 1; done

# The files in deploy/ name the image by the source's version, so the tag must match it.
release-tag: ## check that TAG is the version of the source
	@[ "$(TAG)" = "v$(VERSION)" ] || { echo "the tag is $(TAG), but internal/build/build.go says $(VERSION): change the version there, and tag that commit" >&2; exit 1; }

release: packages image archives ## build the packages, images and archives, with checksums
	cd $(DIST) && sha256sum *.deb *.rpm *.tar *.tar.gz > SHA256SUMS && cat SHA256SUMS
