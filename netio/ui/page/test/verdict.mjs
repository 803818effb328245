// Waits until each page shows its verdict. TestDisplays (internal/e2e) passes the browser and the pages.
import { launch } from './launch.mjs';

const browser = await launch(process.argv[2]);
for (const { url, state, text } of JSON.parse(process.argv[3])) {
  const page = await browser.newPage();
  page.on('pageerror', (e) => { throw e; });
  try {
    await page.goto(url);
    const color = { healthy: '.good', unchecked: ':not(.good)' }[state] ?? '.bad';
    const verdict = page.locator(`[data-test=verdict][data-state=${state}]${color}`)
      .filter({ hasText: new RegExp(text) });
    console.log(await verdict.locator('strong').innerText({ timeout: 60_000 }));
  } catch (e) {
    console.log(`${url}: ${e.message}\n${await page.locator('body').innerText()}`);
    process.exitCode = 1;
  }
  await page.close();
}
await browser.close();
