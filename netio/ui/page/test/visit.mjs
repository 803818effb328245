// Follows a list of steps in a browser, as a user would: by roles and visible text. visitUI
// (internal/e2e/uivisit_test.go) passes the visit as JSON, and documents its fields.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { launch } from './launch.mjs';

const visit = JSON.parse(process.argv[2]);
const browser = await launch(visit.Browser);
const { origin } = new URL(visit.URL);
const { CertFile: certPath, KeyFile: keyPath } = visit.Certificate;
const page = await browser.newPage({
  ignoreHTTPSErrors: true, viewport: { width: 1280, height: 860 },
  clientCertificates: certPath ? [{ origin, certPath, keyPath }] : [],
});
page.setDefaultTimeout(visit.TimeoutMillis);
const errors = [];
page.on('pageerror', (e) => errors.push(e.stack));
page.on('console', (m) => /Content.Security.Policy|Trusted/.test(m.text()) && errors.push(m.text()));

const control = (name) => ['button', 'link', 'switch', 'treeitem']
  .map((role) => page.getByRole(role, { name, exact: true })).reduce((a, b) => a.or(b)).first();

async function follow(step) {
  if (step.Key) {
    await page.evaluate((key) => { location.hash = `#/keys?key=${key}`; }, step.Key);
    await page.getByRole('article', { name: `Key ${step.Key}`, exact: true }).waitFor();
  }
  for (const [label, text] of Object.entries(step.Fill ?? {})) {
    await page.getByLabel(label, { exact: true }).fill(text);
  }
  for (const name of step.Click ?? []) await control(name).click();
  for (const text of step.Shows ?? []) {
    await page.getByText(text).filter({ visible: true }).first().waitFor();
  }
  const shown = await page.locator('body').textContent();
  for (const text of step.Hides ?? []) {
    if (shown.includes(text)) throw new Error(`the page shows "${text}"`);
  }
  if (errors.length) throw new Error(errors.join('\n'));
}

async function savePictures(name) {
  mkdirSync(visit.Pictures, { recursive: true });
  for (const width of [390, 1280]) {
    await page.setViewportSize({ width, height: 860 });
    await page.waitForTimeout(500); // for the charts
    await page.screenshot({ path: join(visit.Pictures, `${name}-${width}.png`) });
  }
}

await page.goto(visit.URL);
for (const [i, step] of visit.Steps.entries()) {
  try {
    await follow(step);
  } catch (e) {
    console.log(`${JSON.stringify(step)}: ${e.message}\n${await page.locator('body').innerText()}`);
    process.exitCode = 1;
    break;
  }
  if (visit.Pictures) await savePictures(`step${i}`);
}
await browser.close();
