# The simulator's targets; included by the root Makefile.

SEED      ?= 42
SEEDS     ?= 1000
# Seeds whose fingerprints must agree on every platform. 3 has membership changes, 17 users, 32 a
# single member, and 41 a restore of an earlier state.
WASM_SEEDS ?= 3 17 32 41
# Focused runs whose fingerprints must agree too, as SEED/KIND.
WASM_FOCUSED ?= 2/liveness 2/disk 2/catch-up 2/membership 2/clients 2/backup
# A run with overrides whose fingerprints must agree too, with + for each space.
WASM_CHOSEN ?= 7+-members=9+-faults=partition,crash+-duration=10s+-clients=8
# Empty leaves out js, which needs Node.
WASM_JS   ?= 1
JS_EXEC   := $(shell $(GO) env GOROOT)/lib/wasm/go_js_wasm_exec

sim-test: ## simulate the fixed set of seeds
	GOGC=400 $(GOTEST) $(ALL) ./sim

# The profile is not named default.pgo, or each plain build would recompile all imports with it.
# That pays only for long runs.
PROFILE := cmd/detcd-sim/soak.pgo

soak: ## simulate many seeds on all cores (SEEDS=1000); save those with rare coverage in tmp/rare-seeds
	$(GO) run -pgo=$(PROFILE) ./cmd/detcd-sim -seeds=$(SEEDS) -rare=tmp/rare-seeds

fingerprints: ## check that 300 seeds and all plans run as at a commit (BASE=HEAD, SEEDS=300)
	@$(GO) run ./internal/tools/fingerprints -base=$(or $(BASE),HEAD) \
		$(if $(filter-out file,$(origin SEEDS)),-seeds=$(SEEDS))

coverage: ## list the statements of the core that 500 seeds do not reach; fail below a package's share
	@$(GO) run ./internal/tools/coverage $(COVERAGE)

sim-profile: ## regenerate the simulator's PGO profile
	$(GO) run ./cmd/detcd-sim -batch -seeds=400 -profile=$(PROFILE) >/dev/null

# The playground and `detcd-sim replay` use -trimpath too, so they share these compiled packages.
WASM_FLAGS := -trimpath $(TAGS)

# `go run` caches the linked binary, unlike `go build`.
$(BIN)/wasm: FORCE
	@mkdir -p $(BIN)/wasm
	$(GO) run -exec cp ./cmd/detcd-sim $(BIN)/wasm/detcd-sim
	$(GO) run -exec cp ./cmd/wasmrun $(BIN)/wasm/wasmrun
	GOOS=wasip1 GOARCH=wasm $(GO) run $(WASM_FLAGS) -exec cp ./cmd/detcd-sim $(BIN)/wasm/detcd-sim.wasi.wasm
	$(if $(WASM_JS),GOOS=js GOARCH=wasm $(GO) run $(WASM_FLAGS) -exec cp ./cmd/detcd-sim $(BIN)/wasm/detcd-sim.js.wasm)

sim-wasm: $(BIN)/wasm ## run one seed natively, in wasip1 under wazero, and in js under node (SEED=42, WITH=FLAGS)
	@$(MAKE) --no-print-directory _sim-wasm-compare WASM_SEEDS="$(SEED)" WASM_FOCUSED= WASM_CHOSEN=

sim-wasm-test: $(BIN)/wasm ## check that native, wasip1 and js runs have the same fingerprints
	@$(MAKE) --no-print-directory _sim-wasm-compare

_sim-wasm-compare:
	@for s in $(WASM_SEEDS) $(WASM_FOCUSED) $(WASM_CHOSEN); do s=$$(echo $$s $(WITH) | sed 's|/| -kind=|; s|+| |g'); \
	  n=$$($(BIN)/wasm/detcd-sim -seed=$$s) || { echo "$$n"; exit 1; }; \
	  $(if $(WASM_JS),$(JS_EXEC) $(BIN)/wasm/detcd-sim.js.wasm -seed=$$s >$(BIN)/wasm/js.out & js=$$!;) \
	  w=$$($(BIN)/wasm/wasmrun $(BIN)/wasm/detcd-sim.wasi.wasm -seed=$$s) || { echo "$$w"; wait; exit 1; }; \
	  $(if $(WASM_JS),wait $$js || { cat $(BIN)/wasm/js.out; exit 1; }; j=$$(cat $(BIN)/wasm/js.out);) \
	  echo "native $$n"; \
	  for o in "wasip1 $$w" $(if $(WASM_JS),"js $$j"); do \
	    if [ "$${o#* }" = "$$n" ]; then echo "$${o%% *} matches"; else \
	      echo "$$o"; echo "seed $$s differs; write traces with -trace on both and compare them: detcd-sim diff A B"; exit 1; fi; done; done

detcdtest-test: ## test package detcdtest from another module: the tutorial, 500 seeds per example, and exact replay
	$(GO) test $(VETTED) -count=1 -v -timeout 60m ./sim/detcdtest -run '^TestModule' -module

CANARY := -tags=detcd_simonly,canary

_canary-build:
	$(GO) run $(CANARY) -exec true ./cmd/detcd-sim

canary: ## check that the simulator catches a planted bug
	@if out=$$($(GO) run $(CANARY) ./cmd/detcd-sim -seeds=100 2>&1); then echo "the canary was not caught: the checks missed the planted bug"; exit 1; \
	elif seed=$$(echo "$$out" | grep -m1 'result=FAILED'); then echo "canary: ok, the planted bug was caught ($${seed%% *})"; \
	else echo "$$out"; echo "the canary failed for another reason"; exit 1; fi

# The packages in which the event loop shares data with other goroutines.
INTERLEAVED := ./internal/interleave/... ./statemachine ./statemachine/store ./node/storage/values ./node/api/serve ./netio/driver ./netio/transport
SCHEDULES   ?= 0

_interleave-build:
	$(GO) list -tags=detcd_interleave -export -test -deps $(INTERLEAVED) >/dev/null

interleave: ## explore goroutine interleavings (SCHEDULES=100000 per scenario; 0 runs a few seconds each)
	$(GO) vet -tags=detcd_interleave $(INTERLEAVED)
	$(GOTEST) -tags=detcd_interleave -count=1 -run=Interleave $(INTERLEAVED) -schedules=$(SCHEDULES)

model: ## check bootstrap, membership and repair exhaustively, and print each rule's counterexample
	$(GO) test -v -count=1 -timeout=2h -run=. ./node/identity/model -full

mutants: ## reintroduce known bugs and check that each is caught; writes sim/mutants/score.txt
	$(GO) run ./sim/mutants -alone=40 -score=sim/mutants/score.txt $(MUTANTS)

FORCE:
.PHONY: sim-test soak coverage fingerprints sim-profile sim-wasm sim-wasm-test detcdtest-test canary interleave model mutants FORCE
