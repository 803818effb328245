# Benchmarks against stock etcd; included by the root Makefile. See cmd/detcd-bench/doc.go.

.PHONY: bench bench-features bench-report bench-size bench-gray
BENCHFLAGS ?=

bench: ## benchmark detcd against etcd (BENCHFLAGS=-ops=put for one workload, -h for all flags)
	cd cmd/detcd-bench && go run . $(BENCHFLAGS)

bench-features: ## compare the CPU time of every feature with etcd's, worst first (20 minutes; needs Linux)
	cd cmd/detcd-bench && go run . -ops=features $(BENCHFLAGS)

bench-report: ## remeasure the figures in README.md and docs/ (35 minutes on an idle machine)
	cd cmd/detcd-bench && go run . -report ../.. $(BENCHFLAGS)

bench-size: ## measure the maintenance of large stores (needs Linux and 15 GB of disk)
	cd cmd/detcd-bench && go run . -ops=size $(BENCHFLAGS)

bench-gray: ## measure how faults affect clients (20 minutes plus repeats; needs Linux and root)
	cd cmd/detcd-bench && go run . -ops=gray $(BENCHFLAGS)

# The programs that the test of -ops=features runs. Go's default flags share the tests' build cache.
BENCH_BIN      := $(CURDIR)/$(BIN)/bench
BENCH_EMBEDDED := cmd/detcd-bench/testdata/embedded

_bench-test: _bench-build
	DETCD_BENCH_BINARY=$(BENCH_BIN)/detcd $(TESTRUN) go -C=cmd/detcd-bench -- $(VETTED) -count=1 ./...

_bench-build:
	$(GO) -C cmd/detcd-bench vet ./...
	$(GO) -C cmd/detcd-bench list -export -test -deps ./... >/dev/null
	$(GO) build -o $(BENCH_BIN)/ ./cmd/detcd ./cmd/detcdctl ./cmd/detcdutl ./cmd/detcd-proxy
	$(GO) build -o $(BENCH_BIN)/detcd-embedded $(BENCH_EMBEDDED)/main.go $(BENCH_EMBEDDED)/detcd.go
