// Prints the built page's size and time to first render, and checks both against their limits.
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { built, executablePath, start } from './browser.mjs';

function hold(what, value, most, unit) {
  console.log(`playground: ${what}: ${value.toFixed(2)} ${unit} (at most ${most})`);
  if (value > most) process.exitCode = 1;
}

const files = readdirSync(built, { recursive: true }).map((name) => join(built, name)).filter((f) => statSync(f).isFile());
hold('size, as gzip packs it', files.reduce((sum, f) => sum + gzipSync(readFileSync(f)).length, 0) / 1e6, 10, 'MB');

const pictureWithin = 3;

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

if (executablePath) {
  const { browser, address, stop } = await start();
  let best = Infinity; // a busy machine can only make it slower
  for (let tries = 0; tries < 10 && best > pictureWithin; tries++) best = Math.min(best, await firstPicture(browser, address));
  hold('first picture, at 4 Mbit/s and 100 ms', best, pictureWithin, 's');
  await stop();
} else {
  console.log('playground: the time to the first picture is not measured, as Chromium is missing');
}
