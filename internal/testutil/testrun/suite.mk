# What `make test` and `make test-rest` run; included by the root Makefile. Package internal/testutil/suite
# sorts the tests into tiers and stages. Only the race detector has a selection here.

# RERUN=1 reruns a failed test once. LONG=1 adds the nightly repetitions.
export RERUN
export DETCD_LONG := $(or $(LONG),$(DETCD_LONG))
export MAKE

CPUS      := $(shell getconf _NPROCESSORS_ONLN)
NONE_LEFT := sh internal/testutil/testrun/none-left.sh
TESTRUN   := $(GO) run ./internal/testutil/testrun
# SUITE runs targets in order, lists their tests in tmp/TARGET.txt, and ends with a summary.
SUITE      = TESTRUN_NAME=$@ $(NONE_LEFT) $(TESTRUN) make
# `make check` runs vet. go test would repeat it, with -race for all dependencies too.
VETTED    := -vet=off
GOTEST    := $(TESTRUN) go -- $(VETTED)
# Tests that -run selects are neither skipped nor shortened.
ALL       := -run=. -timeout=30m

# The quick tier. Concurrent go commands would each compile what they share, so that comes first.

_tests-quick: _quick-compile
	@$(TESTRUN) make -j=$(CPUS) _go-test _quick-wasm _vet

_quick-compile:
	$(GO) list -export -deps ./... >/dev/null

_go-test:
	DETCD_LONG= $(GOTEST) ./...

_quick-wasm:
	@$(MAKE) --no-print-directory sim-wasm-test WASM_SEEDS=32 WASM_FOCUSED= WASM_CHOSEN= WASM_JS=

# The rest, in three stages.

_tests:
	@$(TESTRUN) make test-build test-deterministic test-real-time

test-build: _compile ## stage 1 of test-rest: build every binary and configuration
	@$(TESTRUN) make -j=$(CPUS) _race-build _wasm-build _programs _interleave-build _canary-build \
		_bench-build ui-check

test-deterministic: ## stage 2: the long tests that a busy machine cannot fail, on all cores
	@$(SUITE) -j=$(CPUS) _long-deterministic _staticcheck _wasm-seeds interleave canary \
		_race-deterministic

test-real-time: ## stage 3: the long tests in real time (needs test-build first)
	@$(SUITE) -j=2 _long-real-time _race-real-time _torture-test _playground-scenes _bench-test

_compile:
	$(GO) list -export -test -deps ./... tool go.etcd.io/etcd/server/v3 >/dev/null

# The programs that tests start. `go run` caches the linked binary, where processtest finds it.
_programs: $(BIN)/torture
	for p in ./cmd/detcd ./cmd/detcdctl ./cmd/detcdutl ./cmd/detcd-proxy \
		go.etcd.io/etcd/server/v3 go.etcd.io/etcd/etcdctl/v3 go.etcd.io/etcd/etcdutl/v3 \
		'-tags=detcd_oldformat ./cmd/detcd'; do $(GO) run -exec true $$p || exit 1; done

_wasm-build: $(BIN)/wasm
	@$(MAKE) --no-print-directory _playground-build

# The nightly workflow compares all of sim-wasm-test's runs.
_wasm-seeds:
	@$(MAKE) --no-print-directory sim-wasm-test $(if $(DETCD_LONG),,$(CI_WASM_SEEDS))
CI_WASM_SEEDS := WASM_SEEDS='3 41' WASM_FOCUSED='2/disk 2/clients 2/backup'

# The heaps are small, so the default GOGC would collect very often.
_long-deterministic:
	GOGC=400 $(TESTRUN) long -j=$(CPUS) Deterministic $(VETTED) -count=1 -timeout=30m

_long-real-time:
	@[ -n "$$DETCD_WEED" ] || command -v weed >/dev/null || \
		echo "SeaweedFS is missing (weed, or DETCD_WEED=/path/to/weed): backup tests use an S3 fake."
	$(TESTRUN) long -j=$(CPUS) RealTime $(VETTED) -count=1 -timeout=30m

# The race detector.

race: _race-deterministic _race-real-time ## run the concurrent packages under the race detector

CONCURRENT := ./netio/driver/... ./netio/transport/... ./netio/apiserver/... ./netio/server/... \
	./netio/listen ./netio/shadowsource/... ./netio/bucket/... ./netio/disk/...
# These tests of netio/server work on stopped members' directories. Their only goroutines are those
# of members, which other tests cover.
AT_REST := '^Test(Recover|Verify|Refusals|RepairFromPeers|RestoreBackup|Runbooks)'

# These packages start no goroutines, so only the test files that do can find a race.
PASSIVE  := ./statemachine ./node/watch ./node/storage/values
STARTING  = $$(grep -lE 'go func|\.Go\(' $(PASSIVE:%=%/*_test.go) | \
	xargs sed -n 's/^func \(Test[^(]*\)(.*/\1/p' | paste -s -d '|' -)

# The race detector needs cgo, even where the environment disables it.
RACETEST := $(GO) run -exec='env CGO_ENABLED=1' ./internal/testutil/testrun go -- $(VETTED) -race $(ALL)

_race-build:
	CGO_ENABLED=1 $(GO) list -race -export -test -deps $(CONCURRENT) $(PASSIVE) ./sim/detcdtest >/dev/null

_race-deterministic:
	$(RACETEST) -run="^($(STARTING))$$" $(PASSIVE)
	$(RACETEST) -run='^Test(Run_InParallel|Run_LeavesNo|Start_)' ./sim/detcdtest

_race-real-time:
	$(RACETEST) -skip=$(AT_REST) $(CONCURRENT)

# Fuzzing, which the nightly workflow runs.

FUZZTIME ?= 2m

# The fuzz tests are found by name, so that a new or moved one needs no entry here.
fuzz-all: ## run every fuzz test in the repository (FUZZTIME=2m each)
	@failed=; for test in $$(git grep -o '^func Fuzz[A-Za-z0-9_]*' '*_test.go' | sed 's/func //'); do \
		echo "$$test"; \
		$(GO) -C "$$(dirname "$$test")" test $(VETTED) -run '^$$' -fuzz "^$${test#*:}\$$" \
			-fuzztime $(FUZZTIME) -fuzzminimizetime 2s \
			|| failed="$$failed $$test"; \
	done; [ -z "$$failed" ] || { echo "failed:$$failed"; exit 1; }

.PHONY: test-build test-deterministic test-real-time race fuzz-all
