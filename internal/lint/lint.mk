# Static checks; included by the root Makefile.

# The sources are found without git, which an unpacked archive lacks.
_vet:
	@out=$$(find . \( -path ./tmp -o -path ./$(BIN) -o -name node_modules \) -prune -o \
		-name '*.go' -exec "$$($(GO) env GOROOT)/bin/gofmt" -l {} +) || exit 1; \
	if [ -n "$$out" ]; then echo "not gofmt-clean:"; echo "$$out"; exit 1; fi
	$(GO) vet ./...

check: _vet _staticcheck ## check formatting, vet, staticcheck, import rules and types on all platforms
	GOGC=200 $(GOTEST) ./internal/lint $(ALL)

_staticcheck:
	GOGC=200 $(GO) run honnef.co/go/tools/cmd/staticcheck ./...

.PHONY: check
