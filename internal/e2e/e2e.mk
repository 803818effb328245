# Tests with real processes, beyond the suite; included by the root Makefile.

e2e: ## run the end-to-end tests (E2E=full for long variants, SERVER=/path/to/etcd to test etcd)
	DETCD_E2E=$(E2E) DETCD_E2E_SERVER=$(SERVER) $(GO) test -count=1 -timeout 40m -run=. ./internal/e2e

runbooks: stock-etcd ## test the runbooks in docs/ on three members, with etcd 3.4 to 3.7 (RUNBOOK=regexp)
	DETCD_RUNBOOKS=all STOCK_ETCD="$(abspath $(STOCK_ETCD))" ETCD_VERSIONS="$(ETCD_VERSIONS)" \
		$(GO) test $(VETTED) -count=1 -timeout 60m -run '$(RUNBOOK)' ./internal/e2e/runbook

oracle: ## run random operator actions, with etcd as the judge (FROM=1 SEEDS=200 CLUSTERS=6, or SEQUENCE='...')
	DETCD_RUNBOOKS=all $(GO) test $(VETTED) -count=1 -v -timeout 3h -run '^TestOracle_Seeds$$' ./internal/e2e/runbook \
		-oracle.from=$(or $(FROM),1) -oracle.seeds=$(if $(filter file,$(origin SEEDS)),200,$(SEEDS)) \
		-oracle.jobs=$(or $(CLUSTERS),6) -oracle.sequence='$(SEQUENCE)'

sweep: ## run a mixed load beside etcd, under the extreme settings that people use (SETTING=regexp)
	$(GO) test $(VETTED) -count=1 -v -timeout 60m -run '^TestSweep_/($(SETTING))' ./internal/e2e -sweep

# The directory of kube-apiserver, kube-controller-manager and kube-scheduler, and their conda-forge
# package.
KUBE_BIN     ?= $(BIN)/kubernetes-server/bin
KUBE_PACKAGE := kubernetes-server=1.34.3

# The megabytes of data in etcd when the API server migrates from it.
KUBE_MB ?= 50

kube-binaries: ## install the control plane for kube-test (needs micromamba)
	micromamba create -q -y -p "$(abspath $(BIN))/kubernetes-server" -c conda-forge $(KUBE_PACKAGE)

kube-test: ui-check ## test undo, restore, migration and the web UI under a real kube-apiserver (KUBE_BIN=DIR, KUBE_MB=1000)
	@test -x "$(KUBE_BIN)/kube-apiserver" -a -x "$(KUBE_BIN)/kube-controller-manager" -a -x "$(KUBE_BIN)/kube-scheduler" || { \
		echo "$(KUBE_BIN) lacks kube-apiserver, kube-controller-manager or kube-scheduler. Name their directory with KUBE_BIN=DIR, or run make kube-binaries."; exit 1; } >&2
	KUBE_BIN="$(abspath $(KUBE_BIN))" KUBE_MB=$(KUBE_MB) $(GO) test $(VETTED) -count=1 -v -timeout 20m -run '^TestKubernetes_' ./cmd/detcdctl ./internal/e2e ./internal/e2e/kubetest

.PHONY: e2e runbooks oracle sweep kube-binaries kube-test
