# Benchmarks against stock etcd; included by the root Makefile. See bench/doc.go.

.PHONY: bench bench-short bench-report bench-scale bench-steady bench-memory bench-kube bench-test
BENCHFLAGS ?=

bench: ## detcd and stock etcd under the same loads (BENCHFLAGS=-ops=put for one of them, -h for all flags)
	cd bench && go run . $(BENCHFLAGS)

bench-short: ## the same in some minutes: a look, not a result
	cd bench && go run . -short $(BENCHFLAGS)

bench-report: ## measure all figures of docs/benchmarks.md, and write them there, into the README and into docs/sizing.md (a quarter of an hour on a quiet machine)
	cd bench && go run . -report .. $(BENCHFLAGS)

bench-scale: ## 1 to 7 members, and stores of 10,000 to 10,000,000 keys (needs 20 GB of memory)
	cd bench && go run . -ops=put,lrange,store -members=1,3,7 -clients=1000/100 -rounds=3 \
		-store-keys=10000,100000,1000000,10000000 $(BENCHFLAGS)

bench-steady: ## a mixed load on three members for half an hour, with a line for each minute
	cd bench && go run . -ops=steady -members=3 -etcd=none -rounds=30 -measure=1m -key-space=100000 $(BENCHFLAGS)

bench-memory: ## memory and restart time with a million keys (KEYS=100000; DETCD and ETCD name binaries)
	cd bench && go run . -ops=store -store-keys=$(or $(KEYS),1000000) -detcd="$(DETCD)" -etcd="$(ETCD)" $(BENCHFLAGS)

bench-kube: ## a Kubernetes cluster's objects and heartbeats on one member (NODES=1000; LIMIT=600 sets GOMEMLIMIT to 600 MB)
	cd bench && $(if $(filter-out 0,$(LIMIT)),GOMEMLIMIT=$(LIMIT)000000) go run . -ops=kube,beats -members=1 \
		-nodes=$(or $(NODES),1000) $(BENCHFLAGS)

bench-test: ## tests of the load generator
	cd bench && go vet ./... && go test -count=1 ./...
