// Takes pictures of a page for people to look at: node pictures.mjs BROWSER URL PATH-PREFIX.
import { launch } from './launch.mjs';

const [executable, url, prefix] = process.argv.slice(2);
const browser = await launch(executable);
for (const [width, height] of [[1280, 720], [390, 844]]) {
  const page = await browser.newPage({ ignoreHTTPSErrors: true, viewport: { width, height } });
  await page.goto(url);
  await page.locator('.events, article').first().waitFor();
  await page.waitForTimeout(2500);
  for (const colorScheme of ['light', 'dark']) {
    await page.emulateMedia({ colorScheme });
    await page.waitForTimeout(200);
    await page.screenshot({ path: `${prefix}-${width}-${colorScheme}.png` });
    await page.screenshot({ path: `${prefix}-${width}-${colorScheme}-whole.png`, fullPage: true });
  }
  await page.close();
}
await browser.close();
