# The playground's targets; included by the root Makefile.

PLAYGROUND := cmd/detcd-playground/page

playground: ## build the playground into ./dist/playground (needs Node)
	rm -rf $(PLAYGROUND)/public
	$(GO) build -o $(BIN)/ ./cmd/detcd-playground
	$(BIN)/detcd-playground data $(PLAYGROUND)/public
	GOOS=js GOARCH=wasm $(GO) build -ldflags="-s -w" -o $(BIN)/detcd-playground.wasm ./cmd/detcd-playground
	gzip -n < $(BIN)/detcd-playground.wasm > $(PLAYGROUND)/public/simulator.bin
	cat "$$($(GO) env GOROOT)/lib/wasm/wasm_exec.js" > $(PLAYGROUND)/public/wasm_exec.js
	cd $(PLAYGROUND) && npm ci --no-progress --loglevel=error && npx tsc --noEmit && npx vite build --logLevel=error && node test/bounds.mjs

playground-serve: playground ## serve the playground on a local port
	cd $(PLAYGROUND) && npx vite preview

playground-test: ## test the playground's scenes in Chromium against the native simulator
	@if command -v npm >/dev/null || [ -n "$$CI" ]; then \
		$(MAKE) --no-print-directory playground && node --test --test-reporter=spec $(PLAYGROUND)/test/page.test.mjs; \
	else echo "Skipping the playground's build and tests: npm is missing."; fi

playground-record: ## regenerate the playground's recordings
	$(GO) run ./cmd/detcd-playground record

.PHONY: playground playground-serve playground-test playground-record
