// Tests the cluster view in a browser: node cluster.mjs BROWSER GROUP...
// internal/e2e/uicluster_test.go starts it, and performs the actions that it prints on stdout.
// DETCD_UI_STEPS=TEXT runs only the steps with that text in their names.
import { live, mixed, skewed } from './cluster/live.mjs';
import { browser, pageErrors } from './cluster/page.mjs';
import { recorded } from './cluster/recorded.mjs';

const groups = { live, mixed, recorded, skewed };
let failed = false;
for (const [name, step] of process.argv.slice(3).flatMap((g) => Object.entries(groups[g]))) {
  if (!name.includes(process.env.DETCD_UI_STEPS ?? '')) continue;
  const began = Date.now();
  try {
    await step();
    if (pageErrors.length > 0) throw pageErrors[0];
    console.log(`ok ${name} (${Date.now() - began} ms)`);
  } catch (e) {
    failed = true;
    console.log(`FAILED ${name}: ${e.stack}`);
    for (const page of browser.contexts().flatMap((context) => context.pages())) {
      console.log(`${page.url()}: ${JSON.stringify(await page.locator('main').innerText())}`);
    }
  }
  pageErrors.length = 0;
  for (const context of browser.contexts()) await context.close();
}
await browser.close();
process.exit(failed ? 1 : 0);
