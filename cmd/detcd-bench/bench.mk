# Benchmarks against stock etcd; included by the root Makefile. See cmd/detcd-bench/doc.go.

.PHONY: bench bench-report bench-size bench-gray
BENCHFLAGS ?=

bench: ## benchmark detcd against etcd (BENCHFLAGS=-ops=put for one workload, -h for all flags)
	cd cmd/detcd-bench && go run . $(BENCHFLAGS)

bench-report: ## remeasure the figures in README.md and docs/ (20 minutes on an idle machine)
	cd cmd/detcd-bench && go run . -report ../.. $(BENCHFLAGS)

bench-size: ## measure the maintenance of large stores (needs Linux and 15 GB of disk)
	cd cmd/detcd-bench && go run . -ops=size $(BENCHFLAGS)

bench-gray: ## measure how faults affect clients (20 minutes plus repeats; needs Linux and root)
	cd cmd/detcd-bench && go run . -ops=gray $(BENCHFLAGS)

_bench-test: _bench-build
	$(TESTRUN) go -C=cmd/detcd-bench -- $(VETTED) -count=1 ./...

_bench-build:
	$(GO) -C cmd/detcd-bench vet ./...
	$(GO) -C cmd/detcd-bench list -export -test -deps ./... >/dev/null
