# The everyday targets. The included files have the others, each beside its subject.
GO  ?= go
BIN := bin

# Tests use Go's default configuration, so they share the build cache with plain `go` commands. The
# compiler only collects less garbage, which saves time and changes no output.
export GOFLAGS := $(strip $(shell $(GO) env GOFLAGS) '-toolexec=env GOGC=400')

# Binaries for users have no cgo, which costs a member CPU time (see cmd/detcd/timerslack). Nor have they
# gRPC's trace pages, which detcd never serves, and which cost 4 MB of memory.
COMMIT  ?= $(shell git describe --always --dirty --abbrev=7 --exclude='*' 2>/dev/null)
LDFLAGS := -w -X github.com/detcd/detcd/internal/build.commit=$(COMMIT)
TAGS    := -tags=grpcnotrace
BUILD   := CGO_ENABLED=0 $(GO) build $(TAGS)

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /  \1	/p' $(MAKEFILE_LIST) | expand -t 21

build: ## build the binaries into ./bin
	$(BUILD) -ldflags "$(LDFLAGS)" -o $(BIN)/ ./cmd/detcd... ./cmd/wasmrun

run: ## start one member on 127.0.0.1:2379, data in ./default.etcd (ARGS="--flag ...")
	@echo "Building $(BIN)/detcd and $(BIN)/detcdctl. The first build takes a few minutes."
	@$(BUILD) -ldflags "$(LDFLAGS)" -o $(BIN)/ ./cmd/detcd ./cmd/detcdctl
	@echo "Starting one member. Ctrl-C stops it."
	exec $(BIN)/detcd $(ARGS)

test: ## run go test ./..., gofmt, vet and one seed in WebAssembly (needs only Go and make)
	@$(SUITE) _tests-quick

test-rest: ## run the three stages that `make test` leaves out (needs gcc, git and Node; some need root)
	@$(SUITE) _tests

test-full: ## run all that CI runs: test and test-rest
	@$(SUITE) _tests-quick _tests

clean: ## remove build and test output
	rm -rf $(BIN) tmp dist/playground

.PHONY: help build run test test-rest test-full clean

include internal/testutil/testrun/suite.mk
include internal/lint/lint.mk
include sim/sim.mk
include internal/e2e/e2e.mk
include netio/ui/ui.mk
include netio/bucket/buckettest/s3.mk
include internal/e2e/processtest/stock/stock.mk
include cmd/detcd-torture/torture.mk
include cmd/detcd-playground/playground.mk
include cmd/detcd-bench/bench.mk
include deploy/deploy.mk
