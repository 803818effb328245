// Opens and reads the cluster view, for the steps of cluster.mjs.
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { launch } from '../launch.mjs';

/** In milliseconds. It guards against hangs, and is no speed limit. */
const timeout = 90_000;

export const browser = await launch(process.argv[2]);
export const pageErrors = [];
const results = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/** Has the Go test perform an action on a member, and returns the result. */
export async function ask(action, member, ...args) {
  console.log('do ' + JSON.stringify([action, member, ...args]));
  return JSON.parse((await results.next()).value);
}

/** Opens a URL in a context of its own. prepare gets the page before that. */
export async function open(url, { width = 1280, prepare } = {}) {
  const context = await browser.newContext({ viewport: { width, height: 900 }, timezoneId: 'UTC' });
  context.setDefaultTimeout(timeout);
  const page = await context.newPage();
  page.on('pageerror', (e) => pageErrors.push(e));
  await prepare?.(page);
  await page.goto(url);
  return page;
}

/** Calls the API of the member whose web UI is at url. */
export async function api(url, path, body = {}) {
  const response = await fetch(new URL('../v3/' + path, url),
    { method: 'POST', body: JSON.stringify(body) });
  return response.json();
}

export const activityAt = (url) => api(url, 'detcd/activity', { others: true, events: true });

/** Repeats a check until it holds. A member's response has its peers' parts up to 2 s late. */
export async function eventually(check) {
  for (const deadline = Date.now() + timeout; ; await sleep(200)) {
    try {
      return await check();
    } catch (e) {
      if (Date.now() > deadline) throw e;
    }
  }
}

export const shows = (locator, text) => locator.filter({ hasText: text }).first().waitFor();
export const button = (page, name) => page.getByRole('button', { name, exact: true });
export const chart = (page, title) =>
  page.getByRole('figure').filter({ has: page.locator('figcaption', { hasText: title }) });

/** The rows of the member table by name, each with its cells by header. */
export const table = (page) => page.locator('.members table').evaluate((t) => {
  const headers = [...t.tHead.rows[0].cells].map((c) => c.innerText);
  return Object.fromEntries([...t.tBodies[0].rows].map((row) => [
    row.querySelector('button').innerText,
    Object.fromEntries([...row.cells].map((c, i) => [headers[i], c.innerText]))]));
});

/** The listed events, newest first. */
export const events = (page) => page.locator('.events li:not(.gap)').evaluateAll((all) =>
  all.map((li) => ({
    time: li.querySelector('time').dateTime, members: li.querySelector('b').innerText,
    text: li.querySelector('span').innerText, problem: li.classList.contains('problem'),
  })));
