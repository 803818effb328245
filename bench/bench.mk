# Benchmarks against stock etcd; included by the root Makefile. See bench/doc.go.

.PHONY: bench bench-short bench-report bench-scale bench-steady bench-memory bench-kube bench-gray bench-test
.PHONY: bench-size
BENCHFLAGS ?=

bench: ## benchmark detcd against etcd (BENCHFLAGS=-ops=put for one workload, -h for all flags)
	cd bench && go run . $(BENCHFLAGS)

bench-short: ## run a rough benchmark in a few minutes
	cd bench && go run . -short $(BENCHFLAGS)

bench-report: ## remeasure the figures in README.md and docs/ (20 minutes on an idle machine)
	cd bench && go run . -report .. $(BENCHFLAGS)

bench-scale: ## benchmark 1 to 7 members and 10,000 to 10,000,000 keys (needs 20 GB of memory)
	cd bench && go run . -ops=put,lrange,store -members=1,3,7 -clients=1000/100 -rounds=3 \
		-store-keys=10000,100000,1000000,10000000 $(BENCHFLAGS)

bench-steady: ## run a mixed workload on three members for 30 minutes, reporting each minute
	cd bench && go run . -ops=steady -members=3 -etcd=none -rounds=30 -measure=1m -key-space=100000 $(BENCHFLAGS)

bench-memory: ## measure memory and restart time with a million keys (KEYS=N, DETCD=BINARY, ETCD=BINARY)
	cd bench && go run . -ops=store -store-keys=$(or $(KEYS),1000000) -detcd="$(DETCD)" -etcd="$(ETCD)" $(BENCHFLAGS)

bench-kube: ## benchmark a Kubernetes workload on one member (NODES=1000; LIMIT=600 sets a memory limit in MB)
	cd bench && $(if $(filter-out 0,$(LIMIT)),GOMEMLIMIT=$(LIMIT)000000 ETCD_MEMORY_LIMIT=$(LIMIT)MB) go run . \
		-ops=kube,beats -members=1 -nodes=$(or $(NODES),1000) $(BENCHFLAGS)

bench-size: ## measure the maintenance of large stores (needs Linux and 15 GB of disk)
	cd bench && go run . -ops=size $(BENCHFLAGS)

bench-gray: ## measure how faults affect clients (20 minutes plus repeats; needs Linux and root)
	cd bench && go run . -ops=gray $(BENCHFLAGS)

bench-test: _bench-build ## test the load generator
	$(TESTRUN) go -C=bench -- $(VETTED) -count=1 ./...

_bench-build:
	$(GO) -C bench vet ./...
	$(GO) -C bench list -export -test -deps ./... >/dev/null
