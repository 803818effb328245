# The phases of `make test`; included by the root Makefile. They need only Go and make, and compile
# for this platform and for wasip1 only. `make test-full` runs what they leave out.

empty :=
# Turns a list of words into a pattern for the tests whose names start with one.
prefixes = '^Test($(subst $(empty) ,|,$(strip $(1))))'

QUICK_UNIT := ./node/... ./statemachine/... ./linearizability/... ./decode/... ./mark \
	./sim/prng ./sim/rpcclient ./sim/setup ./sim/workload ./sim/world
QUICK_REAL := ./embed ./netio/door/... ./netio/disk ./netio/driver ./netio/tls ./netio/transport \
	./netio/logging ./netio/unixsocket

# These tests of the packages above compile another program, or take long.
NOT_QUICK := Unread_StepsGrow Interop_ H2spec_ IdleConnections_

# The main paths, with real processes.
QUICK_E2E := Etcdctl_OneMember Etcdctl_ThreeMembers HTTP_JSON TLS_MembersMakeTheirOwn \
	Auth_ACertificateNamesAUser Auth_TheGuide WALTornTail_ Lease_LeaderKilled Terminated_Hands \
	Takeover_OfARestoredCluster

# Compiles what the phases share. Concurrent go commands would each compile it.
quick-compile:
	$(GO) list -export -deps ./... gotest.tools/gotestsum >/dev/null

quick-check: vet
	GOGC=200 $(GOTEST) $(VETTED) -skip '^TestSystems_' .

quick-unit:
	GOGC=400 DETCD_QUICK=1 $(GOTEST) $(VETTED) -skip $(call prefixes,$(NOT_QUICK)) $(QUICK_UNIT)

quick-real:
	$(GO) run $(AGAIN) --packages=./netio/e2e -- $(VETTED) -run=$(call prefixes,$(QUICK_E2E))
	$(GO) run $(AGAIN) --packages="$(QUICK_REAL)" -- $(VETTED) -skip $(call prefixes,$(NOT_QUICK))

# Each seed includes the linearizability check.
quick-sim:
	GOGC=400 $(GOTEST) $(VETTED) -run '^TestScripts$$' ./sim
	$(GO) run ./cmd/detcd-sim -seeds=12 -procs=1

quick-wasm:
	@$(MAKE) --no-print-directory sim-wasm-test WASM_SEEDS=32 WASM_FOCUSED= WASM_JS=

.PHONY: quick-compile quick-check quick-unit quick-real quick-sim quick-wasm
