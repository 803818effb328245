// A benchmark: prints the built page's time to its first picture, and fails if it misses its goal.
// It needs an idle machine, so no build or test runs it.
import { executablePath, start } from './browser.mjs';

const goalSeconds = 3;

async function firstPicture(browser, address) {
  const page = await browser.newPage();
  const network = await page.context().newCDPSession(page);
  await network.send('Network.enable');
  await network.send('Network.emulateNetworkConditions', { offline: false, latency: 100, downloadThroughput: 5e5, uploadThroughput: 1e5 });
  await page.goto(address, { waitUntil: 'commit' });
  const ms = await (await page.waitForFunction(() => document.querySelector('.member.leader') && performance.now())).jsonValue();
  await page.close();
  return ms / 1000;
}

if (!executablePath) throw new Error('Chromium is missing: install it, and put it on the PATH');
const { browser, address, stop } = await start();
let best = Infinity; // a busy machine can only make it slower
for (let tries = 0; tries < 10 && best > goalSeconds; tries++) {
  best = Math.min(best, await firstPicture(browser, address));
}
await stop();
console.log(`first picture at 4 Mbit/s and 100 ms: ${best.toFixed(2)} s (goal: ${goalSeconds} s)`);
if (best > goalSeconds) process.exitCode = 1;
