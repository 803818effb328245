import { defineConfig } from 'vite'

// The web UI may be served under any path, so its URLs are relative. The output is committed, so
// the build must be reproducible.
export default defineConfig({
  base: './',
  build: {
    outDir: '../dist', emptyOutDir: true, target: 'es2022',
    modulePreload: { polyfill: false }, assetsInlineLimit: 0,
    license: { fileName: 'licenses.txt' },
  },
})
