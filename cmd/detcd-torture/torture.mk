# The targets of detcd-torture; included by the root Makefile. See README.md.

TORTURE := $(BIN)/torture

# `go run` caches the linked binary, unlike `go build`. As in a release, the server has no cgo,
# unless the race detector needs it.
$(TORTURE): FORCE
	@mkdir -p $@
	$(GO) run -exec cp ./cmd/detcd-torture $@/detcd-torture
	$(GO) run -exec cp ./cmd/detcdutl $@/detcdutl
	CGO_ENABLED=$(if $(RACE),1,0) $(GO) run $(if $(RACE),-race) -exec cp ./cmd/detcd $@/detcd

FOR ?= 10m

# SEED has its default in sim.mk. The default of SEEDS there is too large for torture runs.
torture: $(TORTURE) ## inject faults into real processes under load (FOR=1h SEED=N; SEEDS, RACE=1, SERVER, OLD, ETCD, DIR)
	$(TORTURE)/detcd-torture -server="$(or $(SERVER),$(TORTURE)/detcd)" -for=$(FOR) -seed=$(SEED) -memory=. \
	  $(if $(filter-out file,$(origin SEEDS)),-seeds=$(SEEDS)) \
	  $(if $(OLD),-old="$(OLD)") $(if $(ETCD),-etcd="$(ETCD)") $(if $(DIR),-dir="$(DIR)")

# This seed has three members, TLS, users, every protocol and every client misbehavior, and begins
# with a storm of faults.
_torture-test: $(TORTURE)
	$(TORTURE)/detcd-torture -server=$(TORTURE)/detcd -for=1m -seed=1183

.PHONY: torture
