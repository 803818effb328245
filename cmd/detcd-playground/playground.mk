# The playground's targets; included by the root Makefile.

PLAYGROUND := cmd/detcd-playground/page

playground: ## build the playground into ./dist/playground (needs Node)
	rm -rf $(PLAYGROUND)/public
	$(GO) build -o $(BIN)/ ./cmd/detcd-playground
	$(BIN)/detcd-playground data $(PLAYGROUND)/public
	GOOS=js GOARCH=wasm $(GO) build $(WASM_FLAGS) -ldflags="-s -w" -o $(BIN)/detcd-playground.wasm ./cmd/detcd-playground
	gzip -9n < $(BIN)/detcd-playground.wasm > $(PLAYGROUND)/public/simulator.bin
	cat "$$($(GO) env GOROOT)/lib/wasm/wasm_exec.js" > $(PLAYGROUND)/public/wasm_exec.js
	cd $(PLAYGROUND) && npm ci --no-progress --loglevel=error && npx tsc --noEmit && npx vite build --logLevel=error && node test/size.mjs

playground-serve: playground ## serve the playground on a local port
	cd $(PLAYGROUND) && npx vite preview

playground-test: _playground-build ## test the playground's scenes in Chromium against the native simulator
	@$(MAKE) --no-print-directory _playground-scenes

# Without npm both are skipped, except in CI.
WITH_NPM = if ! command -v npm >/dev/null && [ -z "$$CI" ]; then \
	echo "Skipping the playground's build and tests: npm is missing."; exit; fi;

_playground-build:
	@$(WITH_NPM) $(MAKE) --no-print-directory playground

_playground-scenes:
	@$(WITH_NPM) node --test --test-reporter=spec $(PLAYGROUND)/test/page.test.mjs

playground-bench: playground ## measure the playground's time to its first picture (needs Chromium)
	node $(PLAYGROUND)/test/firstpicture.mjs

playground-record: ## regenerate the playground's recordings
	$(GO) run ./cmd/detcd-playground record

.PHONY: playground playground-serve playground-test playground-bench playground-record
