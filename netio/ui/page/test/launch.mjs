import { chromium } from 'playwright-core';

/** Starts Chromium without its background connections. */
export const launch = (executablePath) => chromium.launch({
  executablePath,
  args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking',
    '--disable-component-update', '--disable-sync'],
});
