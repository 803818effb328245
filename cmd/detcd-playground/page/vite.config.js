import { defineConfig } from 'vite'

// The page may be served at any URL, so all paths are relative. `make playground`
// first puts the simulator and its data into public/.
export default defineConfig({
  base: './',
  build: {
    outDir: '../../../dist/playground', emptyOutDir: true, target: 'es2022',
    modulePreload: { polyfill: false }, license: { fileName: 'licenses.txt' },
  },
  worker: { format: 'es' },
  preview: { host: '127.0.0.1' },
})
