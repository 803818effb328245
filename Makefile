# Every CI check is a target here; .ci/run only calls them.
GO      ?= go
BIN     := bin
# The commit that detcd --version prints (netio/build), even with -buildvcs=false.
COMMIT  ?= $(shell git describe --always --dirty --abbrev=7 --exclude='*' 2>/dev/null)
LDFLAGS := -w -X github.com/detcd/detcd/netio/build.commit=$(COMMIT)
# gRPC's trace pages, which detcd never serves, make the linker keep every method of every type.
# That costs a member 4 MB of memory.
NOTRACE := grpcnotrace
TAGS    := -tags $(NOTRACE)

# All targets use one build configuration, the release's, so that a dependency is compiled once per
# platform. So a further -tags must repeat $(NOTRACE), and tools start with `go run`: `go tool`
# ignores these flags.
# - cgo costs a member CPU time: see cmd/detcd/slack.
# - -trimpath lets all clones share the build cache.
# - PGO (cmd/detcd-sim/default.pgo) recompiles all imports, which pays only for long runs.
# - Omitting DWARF and collecting less garbage save a fifth of the compiler's time. Stack traces and
#   profiles need no DWARF. For a debugger, use plain `go build`.
export CGO_ENABLED := 0
export GOFLAGS := $(strip $(shell $(GO) env GOFLAGS) -trimpath -pgo=off -tags=$(NOTRACE) \
	-gcflags=all=-dwarf=false -ldflags=-w '-toolexec=env GOGC=400')

# The supported platforms. systems_test.go has the same list.
BINARY_TARGETS := linux/amd64 linux/arm64 darwin/arm64 windows/amd64

.DEFAULT_GOAL := help

help: ## list the targets
	@grep -hE '^[a-z0-9-]+:.*## ' $(MAKEFILE_LIST) | awk -F':.*## ' '{printf "  %-18s %s\n", $$1, $$2}'

build: ## build the binaries into ./bin
	$(GO) build $(TAGS) -ldflags "$(LDFLAGS)" -o $(BIN)/ ./cmd/...

run: ## start one member on 127.0.0.1:2379, data in ./default.etcd (ARGS="--flag ...")
	@echo "Building $(BIN)/detcd and $(BIN)/detcdctl. The first build takes a few minutes."
	@$(GO) build $(TAGS) -ldflags "$(LDFLAGS)" -o $(BIN)/ ./cmd/detcd ./cmd/detcdctl
	@echo "Starting one member. Ctrl-C stops it."
	exec $(BIN)/detcd $(ARGS)

test: ## run the quick checks and tests, which need only Go and make
	@+$(call suite,$(SUITE))

test-full: ## run `make test` and all other checks of CI (needs gcc, git and Node; some need root)
	@+$(call suite,-k tests-quick tests)

test-rest: ## run what `make test-full` adds to `make test`
	@+$(call suite,tests)

# The target that `test` runs. TestMake_EndsWithWhatFailed overrides it.
SUITE := tests-quick

# Runs targets, and then lists their failures, skips and leaked processes. tee is outside none-left,
# as a leaked process would keep the pipe open.
define suite
out=$$(mktemp -d) || exit 1; trap 'rm -r "$$out"' EXIT; \
{ $(MAKE) --no-print-directory none-left RESULTS="$$out" RUN="$(MAKE) --no-print-directory $(1)" \
	2>&1 && touch "$$out/passed"; } | tee "$$out/log"; \
[ -e "$$out/passed" ]; failed=$$?; \
awk -v failed=$$failed -v reruns=$(RERUN) -f .ci/summary.awk "$$out/log"; \
set -- "$$out"/*.json; [ -e "$$1" ] || exit $$failed; mkdir -p tmp; \
$(GO) run ./netio/internal/testreport $(if $(CI),-strict) -list tmp/$@.txt "$$@" && exit $$failed
endef

# Two phases run at a time, as some mostly wait and others compute. The slowest starts first.
QUICK_PHASES := quick-unit quick-real quick-wasm quick-sim quick-check
PHASES := unit-real unit-rest check race sim-wasm-test interleave sim-test torture-test canary \
	playground-test bench-test

tests-quick: phase-quick-compile
	@$(MAKE) --no-print-directory -k -j2 $(QUICK_PHASES:%=phase-%)

tests: phase-compile phase-ui-check
	@$(MAKE) --no-print-directory -k -j2 $(PHASES:%=phase-%)

# Runs a target, and prints its duration for .ci/summary.awk.
phase-%:
	@echo "--> $* started"; start=$$(date +%s); $(MAKE) --no-print-directory $*; code=$$?; \
	echo "--> $* took $$(($$(date +%s) - start)) s"; exit $$code

# Compiles what the phases and their tests share. Concurrent go commands would each compile it.
compile:
	$(GO) list -export -test -deps ./... tool go.etcd.io/etcd/server/v3 >/dev/null

# The seconds that a signaled process has to exit.
PATIENCE ?= 10

# Detects leaked processes. Children inherit open files, so any process that has the marker file
# open after RUN exits descends from RUN, even if it is orphaned.
none-left:
	@+mark=$$(mktemp) || exit 1; { $(RUN); } 9>"$$mark"; code=$$?; \
	holders() { if [ -d /proc/self/fd ]; then find /proc/[0-9]*/fd -lname "$$(readlink -f "$$mark")" 2>/dev/null | cut -d / -f 3; else lsof -t "$$mark"; fi; }; \
	for i in $$(seq $(PATIENCE)); do left=$$(holders); [ -n "$$left" ] || break; sleep 1; done; rm "$$mark"; \
	if [ -n "$$left" ]; then echo "these processes were leaked:"; for p in $$left; do ps -o pid= -o args= -p $$p; kill -9 $$p; done; code=1; fi; exit $$code

# The sources are found without git, which an unpacked archive lacks.
vet:
	@out=$$(find . \( -path ./tmp -o -path ./$(BIN) -o -name node_modules \) -prune -o \
		-name '*.go' -exec "$$($(GO) env GOROOT)/bin/gofmt" -l {} +) || exit 1; \
	if [ -n "$$out" ]; then echo "not gofmt-clean:"; echo "$$out"; exit 1; fi
	$(GO) vet ./...

check: vet ## check formatting, vet, staticcheck, import rules, API compatibility and types on all platforms
	GOGC=200 $(GO) run honnef.co/go/tools/cmd/staticcheck ./...
	GOGC=200 $(GOTEST) $(VETTED) . -systems

cross: ## cross-compile the binaries for all supported platforms
	@for t in $(BINARY_TARGETS); do echo "build the binaries for $$t"; GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build -o /dev/null ./cmd/detcd && GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build -o /dev/null ./cmd/detcdctl && GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build -o /dev/null ./cmd/detcdutl && GOOS=$${t%/*} GOARCH=$${t#*/} $(GO) build -o /dev/null ./cmd/detcd-proxy || exit 1; done

# The packages that use real disks, networks and processes. The others are deterministic. The
# slowest, which mostly waits, comes first.
REAL := ./netio/e2e ./cmd/... ./netio/...
# `check` runs the tests of the root package, and `sim-test` those of sim.
UNIT := $$($(GO) list ./... | grep -v -e /detcd$$ -e /sim$$ -e /bench -e /cmd/ -e /netio/)

# GOTEST is `go test`. Within a suite, it also records the results for the final report.
GOTESTSUM = gotest.tools/gotestsum --format standard-quiet \
	$(if $(RESULTS),--hide-summary=skipped --jsonfile="$(RESULTS)/$@-$$$$.json")
GOTEST = $(GO) run $(GOTESTSUM) --

# A shared machine may stall a disk or process for seconds, so a failed test of those packages is
# rerun once, alone. Its first failure stays in the output: investigate it. RERUN=0 disables the
# rerun, as in the nightly workflow.
RERUN ?= 1
AGAIN = $(GOTESTSUM) $(if $(filter-out 0,$(RERUN)),--rerun-fails=$(RERUN) \
	--rerun-fails-max-failures=5 --rerun-fails-run-root-test --rerun-fails-abort-on-data-race)

# `check` runs vet. go test would repeat it, with -race for all dependencies too.
VETTED := -vet=off

unit: compile ## run the unit and end-to-end tests, without the simulator's seeds
	@$(MAKE) --no-print-directory -j2 unit-rest unit-real
	$(GO) test $(VETTED) .

# LONG=1 adds the long variants of these tests, which HACKING.md lists. -short would also cut every
# rapid test to a fifth. The heaps are small, so the default GOGC would collect very often.
unit-rest:
	GOGC=400 DETCD_QUICK=$(if $(LONG),,1) $(GOTEST) $(VETTED) -timeout 20m $(UNIT)

unit-real: # they mostly wait
	@[ -n "$$DETCD_WEED" ] || command -v weed >/dev/null || echo "SeaweedFS is missing (weed, or DETCD_WEED=/path/to/weed): backup tests use an in-process S3 fake."
	$(GO) run $(AGAIN) --packages="$(REAL)" -- $(VETTED) -timeout 30m

e2e: ## run the end-to-end tests (E2E=full for long variants, SERVER=/path/to/etcd to test etcd)
	DETCD_E2E=$(E2E) DETCD_E2E_SERVER=$(SERVER) $(GO) test -count=1 -timeout 40m ./netio/e2e

runbooks: stock-etcd ## test the runbooks in docs/ on three members, with etcd 3.4 to 3.7 (RUNBOOK=regexp)
	DETCD_RUNBOOKS=all STOCK_ETCD="$(abspath $(STOCK_ETCD))" ETCD_VERSIONS="$(ETCD_VERSIONS)" \
		$(GO) test $(VETTED) -count=1 -timeout 60m -run '$(RUNBOOK)' ./cmd/internal/runbook

oracle: ## run random operator actions, with etcd as the judge (FROM=1 SEEDS=200 CLUSTERS=6, or SEQUENCE='...')
	DETCD_RUNBOOKS=all $(GO) test $(VETTED) -count=1 -v -timeout 3h -run '^TestOracle_Seeds$$' ./cmd/internal/runbook \
		-oracle.from=$(or $(FROM),1) -oracle.seeds=$(if $(filter file,$(origin SEEDS)),200,$(SEEDS)) \
		-oracle.jobs=$(or $(CLUSTERS),6) -oracle.sequence='$(SEQUENCE)'

# The directory of kube-apiserver, kube-controller-manager and kube-scheduler, and their conda-forge
# package.
KUBE_BIN     ?= $(BIN)/kubernetes-server/bin
KUBE_PACKAGE := kubernetes-server=1.34.3

# The megabytes of data in etcd when the API server migrates from it.
KUBE_MB ?= 50

kube-test: ## test undo and migration under a real kube-apiserver (KUBE_BIN=DIR, KUBE_MB=1000)
	@test -x "$(KUBE_BIN)/kube-apiserver" -a -x "$(KUBE_BIN)/kube-controller-manager" -a -x "$(KUBE_BIN)/kube-scheduler" || { \
		echo "$(KUBE_BIN) lacks kube-apiserver, kube-controller-manager or kube-scheduler. Name their directory with KUBE_BIN=DIR, or get them:"; \
		echo "    micromamba create -y -p $(abspath $(BIN))/kubernetes-server -c conda-forge $(KUBE_PACKAGE)"; exit 1; } >&2
	KUBE_BIN="$(abspath $(KUBE_BIN))" KUBE_MB=$(KUBE_MB) $(GO) test $(VETTED) -count=1 -v -timeout 20m -run '^TestKubernetes_' ./cmd/detcdctl

# These tests of netio/server work on stopped members' directories. Their only goroutines are those
# of members, which other tests cover.
AT_REST := '^Test(Recover|Verify|Refusals|RepairFromPeers|RestoreBackup|Runbooks)'

# These packages start no goroutines, so only the test files that do can find a race.
PASSIVE := ./statemachine ./node/watch ./node/values
STARTING = $$(grep -lE 'go func|\.Go\(' $(PASSIVE:%=%/*_test.go) | xargs sed -n 's/^func \(Test[^(]*\)(.*/\1/p' | paste -s -d '|' -)

CONCURRENT := ./netio/driver/... ./netio/transport/... ./netio/door/... ./netio/server/... \
	./netio/source/... ./netio/bucket/... ./netio/disk/...

# The race detector needs cgo. The programs that these tests build do not.
RACE_FLAGS := -race $(VETTED) -exec='env CGO_ENABLED=0'

race: ## run the concurrent packages under the race detector
	$(GO) run -exec='env CGO_ENABLED=1' $(GOTESTSUM) -- \
		$(RACE_FLAGS) -timeout 6m -run "^($(STARTING))$$" $(PASSIVE)
	$(GO) run -exec='env CGO_ENABLED=1' $(GOTESTSUM) -- \
		$(RACE_FLAGS) -timeout 6m -run '^Test(Run_InParallel|Run_LeavesNo|Start_)' ./sim/detcdtest
	$(GO) run -exec='env CGO_ENABLED=1' $(AGAIN) --packages="$(CONCURRENT)" -- \
		$(RACE_FLAGS) -timeout 20m -skip $(AT_REST)

FUZZTIME ?= 30m

fuzz: ## fuzz HTTP/2, gRPC and the value decoder, for FUZZTIME each
	$(GO) test -run '^$$' -fuzz FuzzTalk -fuzztime $(FUZZTIME) -fuzzminimizetime 2s ./node/http2
	$(GO) test -run '^$$' -fuzz FuzzTalk -fuzztime $(FUZZTIME) -fuzzminimizetime 2s ./node/rpc
	$(GO) test -run '^$$' -fuzz FuzzRead -fuzztime $(FUZZTIME) -fuzzminimizetime 2s ./decode

# The fuzz tests are found by name, so that a new or moved one needs no entry here.
fuzz-all: ## run every fuzz test in the repository (FUZZTIME=2m each)
	@failed=; for test in $$(git grep -o '^func Fuzz[A-Za-z0-9_]*' '*_test.go' | sed 's/func //'); do \
		echo "$$test"; \
		$(GO) -C "$$(dirname "$$test")" test $(VETTED) -run '^$$' -fuzz "^$${test#*:}\$$" \
			-fuzztime $(if $(filter file,$(origin FUZZTIME)),2m,$(FUZZTIME)) -fuzzminimizetime 2s \
			|| failed="$$failed $$test"; \
	done; [ -z "$$failed" ] || { echo "failed:$$failed"; exit 1; }

# The packages in which the event loop shares data with other goroutines.
INTERLEAVED := ./interleave/... ./statemachine ./statemachine/store ./node/values ./node/serve ./netio/driver ./netio/transport
SCHEDULES   ?= 0

interleave: ## explore goroutine interleavings (SCHEDULES=100000 per scenario; 0 runs a few seconds each)
	$(GO) vet -tags $(NOTRACE),detcd_interleave $(INTERLEAVED)
	$(GOTEST) -tags $(NOTRACE),detcd_interleave $(VETTED) -count=1 -run Interleave $(INTERLEAVED) -schedules=$(SCHEDULES)

model: ## check bootstrap, membership and repair exhaustively, and print each rule's counterexample
	$(GO) test -v -count=1 -timeout=2h ./node/internal/model -full

# The web UI. Its bundle is committed, so that the binaries build with Go alone.
PAGE := netio/ui/page

ui: ## rebuild the web UI (needs Node)
	cd $(PAGE) && npm ci --no-progress && npm run build

ui-test: ui-check ## test the web UI in Chromium against three members
	$(GO) test $(VETTED) -count=1 -v -timeout 5m -run TestUI_ ./netio/e2e

# Also installs the packages of the web UI's tests, which `make unit` runs. Without Node both are
# skipped, except in CI.
ui-check: ## check that the committed web UI bundle matches its sources
	@cd $(PAGE); if command -v npm >/dev/null && npm ci --no-progress --loglevel=error; then \
		out=$$(mktemp -d); npx tsc --noEmit && npx vite build --logLevel=error --outDir="$$out/dist" && diff -rq ../dist "$$out/dist"; code=$$?; rm -r "$$out"; \
		[ $$code = 0 ] || echo "netio/ui/dist does not match its sources: see above, or run make ui"; exit $$code; \
	elif [ -n "$$CI" ]; then echo "npm is missing, or could not install the web UI's packages" >&2; exit 1; \
	else echo "Skipping the web UI's build and tests: npm is missing, or could not install its packages."; fi

include quick.mk
include sim.mk
include cmd/detcd-torture/torture.mk
include cmd/detcd-playground/playground.mk
include bench/bench.mk
include deploy/deploy.mk
include netio/processtest/stock/stock.mk
include netio/bucket/buckettest/s3.mk

clean: ## remove build and test output
	rm -rf $(BIN) tmp dist/playground

.PHONY: help build run test test-full test-rest tests-quick tests vet compile none-left check cross unit unit-rest unit-real e2e runbooks oracle kube-test race fuzz fuzz-all interleave model ui ui-test ui-check clean
