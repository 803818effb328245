# Benchmarks against stock etcd; included by the root Makefile. See bench/doc.go.

.PHONY: bench bench-short bench-report bench-test
BENCHFLAGS ?=

bench: ## detcd and stock etcd under the same loads (BENCHFLAGS=-ops=put for one of them, -h for all flags)
	cd bench && go run . $(BENCHFLAGS)

bench-short: ## the same in some minutes: a look, not a result
	cd bench && go run . -short $(BENCHFLAGS)

bench-report: ## measure all figures of docs/benchmarks.md, and write them there, into the README and into docs/operations.md (a quarter of an hour on a quiet machine)
	cd bench && go run . -report .. $(BENCHFLAGS)

bench-test: ## tests of the load generator
	cd bench && go vet ./... && go test -count=1 ./...
