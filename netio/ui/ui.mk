# The web UI's targets; included by the root Makefile.

# The bundle is committed, so that the binaries build with Go alone.
PAGE := netio/ui/page

ui: ## rebuild the web UI (needs Node)
	cd $(PAGE) && npm ci --no-progress && npm run build

ui-test: ui-check ## test the web UI in Chromium against three members
	$(GO) test $(VETTED) -count=1 -v -timeout 15m -run TestUI_ ./internal/e2e

# Also installs the packages of the web UI's tests, which `make test-rest` runs. Without Node both
# are skipped, except in CI.
ui-check: ## check that the committed web UI bundle matches its sources
	@cd $(PAGE); if command -v npm >/dev/null && npm ci --no-progress --loglevel=error; then \
		out=$$(mktemp -d); npx tsc --noEmit && npx vite build --logLevel=error --outDir="$$out/dist" && diff -rq ../dist "$$out/dist"; code=$$?; rm -r "$$out"; \
		[ $$code = 0 ] || echo "netio/ui/dist does not match its sources: see above, or run make ui"; exit $$code; \
	elif [ -n "$$CI" ]; then echo "npm is missing, or could not install the web UI's packages" >&2; exit 1; \
	else echo "Skipping the web UI's build and tests: npm is missing, or could not install its packages."; fi

.PHONY: ui ui-test ui-check
