// What the browser tests share. runInBrowser (internal/e2e) starts a script with its plan in the
// first argument, and executes the requests that it prints on stdout.
// DETCD_UI_STEPS=TEXT runs only the steps with that text in their names.
import { mkdirSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { launch } from './launch.mjs';

export const plan = JSON.parse(process.argv[2]);
const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/** Has the test do something to the cluster, and returns what that gave. */
export async function ask(...words) {
  console.log('do ' + JSON.stringify(words));
  const { value } = await answers.next();
  const { result, error } = JSON.parse(value);
  if (error) throw new Error(`${words[0]}: ${error}`);
  return result;
}

export function check(right, what) { if (!right) throw new Error(what); }

export const browser = await launch(plan.browser);
export const wrong = [];
/** The requests that have ended, to explain a failure. */
const requests = [];

const awaitsDialog = new Set();

/** Opens a page of its own, whose errors fail the test. */
export async function open(address, options = {}) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 860 }, ...options });
  // It guards against hangs, and is no speed limit.
  context.setDefaultTimeout(Number(process.env.DETCD_UI_TIMEOUT_MS ?? 90_000));
  const page = await context.newPage();
  page.on('pageerror', (e) => wrong.push(`an error on ${page.url()}: ${e.stack}`));
  page.on('console', (m) => { if (/Content Security Policy|Trusted/.test(m.text())) wrong.push(m.text()); });
  page.on('dialog', (d) => {
    if (awaitsDialog.delete(page)) return;
    wrong.push(`an unexpected ${d.type()} dialog: ${d.message()}`);
    d.dismiss();
  });
  page.on('request', (r) => { if (new URL(r.url()).host !== new URL(address).host) wrong.push('a request to ' + r.url()); });
  const record = (r) => requests.push(`${new Date().toISOString()} ${r.url()} ` +
    (r.failure()?.errorText ?? `${Math.round(r.timing().responseEnd)} ms`));
  page.on('requestfinished', record).on('requestfailed', record);
  await page.goto(address);
  return page;
}

/** Answers the question that action causes, and returns its text. Other dialogs fail the test. */
export async function answering(page, yes, action) {
  awaitsDialog.add(page);
  const answered = page.waitForEvent('dialog').then(async (dialog) => {
    await (yes ? dialog.accept() : dialog.dismiss());
    return dialog.message();
  });
  return (await Promise.all([answered, action()]))[0];
}

export async function logIn(page, { name, password }) {
  await page.getByLabel('User').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Log in' }).click();
}

export const view = (page, name) => page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name, exact: true }).click();
export const heading = (page, name) => page.getByRole('heading', { level: 1, name }).waitFor();
export const go = (page, hash) => page.evaluate((h) => { location.hash = h; }, hash);
export const value = (page) => page.locator('[data-test=value]');
export const shows = (locator, text) => locator.filter({ hasText: text }).first().waitFor();

export const button = (page, name) => page.getByRole('button', { name, exact: true });

export function same(got, want) {
  const [a, b] = [got, want].map((v) => String(JSON.stringify(v)));
  check(a === b, `got ${a.slice(0, 2000)}, want ${b.slice(0, 2000)}`);
}

export async function openKey(page, key) {
  await go(page, '#/keys?key=' + key);
  await page.getByRole('article', { name: 'Key ' + key }).waitFor();
}

export async function write(page) {
  await button(page, 'Save').click();
  await page.locator('.edit').waitFor({ state: 'detached' });
}

/** Runs named steps in order, each with pages of its own, and exits. */
export async function run(steps) {
  let failed = 0;
  for (const [name, step] of Object.entries(steps)) {
    if (!name.includes(process.env.DETCD_UI_STEPS ?? '')) continue;
    const began = Date.now();
    try {
      await step();
      if (wrong.length) throw new Error(wrong.splice(0).join('\n'));
      console.log(`ok ${name} (${Date.now() - began} ms)`);
    } catch (e) {
      failed++;
      console.log(`FAILED ${name}: ${e.stack}`);
      console.log(requests.slice(-40).join('\n'));
      const page = browser.contexts().at(-1)?.pages().at(-1);
      const text = await page?.locator('body').innerText().catch(() => '');
      console.log(text?.slice(0, 3000));
      if (page && plan.pictures) {
        mkdirSync(plan.pictures, { recursive: true });
        await page.screenshot({ path: `${plan.pictures}/${failed}.png` }).catch(() => {});
      }
    }
    for (const context of browser.contexts()) await context.close();
    wrong.length = 0;
  }
  await browser.close();
  process.exit(failed ? 1 : 0);
}
