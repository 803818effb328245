// Serves the built page from a static host, and launches a browser.
import { existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { delimiter, extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { chromium } from 'playwright-core';

export const root = fileURLToPath(new URL('../../../..', import.meta.url));
export const built = join(root, 'dist', 'playground');

/** Chromium's path, or undefined if it is missing. That is an error in CI. */
export const executablePath = process.env.PATH.split(delimiter)
  .flatMap((dir) => ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(dir, name))).find(existsSync);
if (!executablePath && process.env.CI) throw new Error('Chromium is missing');

const types = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css', '.svg': 'image/svg+xml' };

export async function start() {
  const folder = '/any/folder/';
  const host = createServer((request, response) => {
    const path = new URL(request.url, 'http://127.0.0.1').pathname;
    const file = join(built, path.slice(folder.length) || 'index.html');
    if (!path.startsWith(folder) || !existsSync(file)) return response.writeHead(404).end();
    response.writeHead(200, { 'Content-Type': types[extname(file)] ?? 'application/octet-stream' }).end(readFileSync(file));
  });
  await new Promise((listens) => host.listen(0, '127.0.0.1', listens));
  const browser = await chromium.launch({ executablePath, args: ['--disable-gpu', '--disable-quic'] });
  const stop = async () => {
    await browser.close();
    host.close();
  };
  return { browser, stop, address: `http://127.0.0.1:${host.address().port}${folder}` };
}
