# Stock etcd for the migration and rollback tests; included by the root Makefile.
#
# $(STOCK_ETCD)/VERSION/ holds etcd and etcdutl; for 3.4, which has no etcdutl, etcd and etcdctl.
# To test other builds, put them in such a directory and set STOCK_ETCD: nothing is overwritten.
# After changing a pinned version, remove its directory.
STOCK_ETCD    ?= $(BIN)/stock-etcd
ETCD_VERSIONS ?= 3.4 3.5 3.6 3.7

# etcd 3.4 has no tagged Go module. It comes from conda-forge, unless ETCD_34 names a directory with
# etcd and etcdctl, such as /usr/bin with Debian 12's etcd-server and etcd-client.
ETCD_34         ?=
ETCD_34_PACKAGE := etcd=3.4.16

.PHONY: stock-etcd
stock-etcd: $(ETCD_VERSIONS:%=$(STOCK_ETCD)/%/etcd) ## build or install etcd 3.4 to 3.7 (ETCD_VERSIONS="3.6 3.7", STOCK_ETCD=DIR, ETCD_34=DIR)

# detcd's own go.mod pins 3.7. etcd is built last, so an interrupted build is repeated.
STOCK_BUILD = $(GO) build -C $(if $(filter 3.7,$*),.,internal/e2e/processtest/stock/$*) -buildvcs=false

$(STOCK_ETCD)/%/etcd:
	$(STOCK_BUILD) -o "$(abspath $(@D))/etcdutl" go.etcd.io/etcd/etcdutl/v3
	$(STOCK_BUILD) -o "$(abspath $@)" go.etcd.io/etcd/server/v3

STOCK_34 = $(or $(ETCD_34),$(@D)/conda/bin)

$(STOCK_ETCD)/3.4/etcd:
	@mkdir -p "$(@D)"
ifeq ($(ETCD_34),)
	@command -v micromamba >/dev/null || { echo "etcd 3.4 needs micromamba, or ETCD_34=DIR with its etcd" \
		"and etcdctl. To skip it, set ETCD_VERSIONS='3.5 3.6 3.7'." >&2; exit 1; }
	micromamba create -q -y -p "$(abspath $(@D))/conda" -c conda-forge $(ETCD_34_PACKAGE)
endif
	@"$(STOCK_34)/etcd" --version | grep -q '^etcd Version: 3\.4\.' || { echo "$(STOCK_34)/etcd is not etcd 3.4." >&2; exit 1; }
	cp "$(STOCK_34)/etcdctl" "$(STOCK_34)/etcd" "$(@D)"
