// The list of changes.
import { button, same, shows } from '../harness.mjs';
import { api, compact, lists, openAt, put, putAll, under } from './api.mjs';

const keys = (page) => page.locator('.changes .key');
const live = (page) => page.getByRole('status').getByText('live').waitFor();

export default {
  async 'changes open with the recent past, which can be extended'() {
    await put('past/old', '');
    await Promise.all(Array.from({ length: 8 }, async () => {
      for (let i = 0; i < 65; i++) await put('elsewhere', '');
    }));
    await put('past/recent', '');
    const page = await openAt('changes?in=past/');
    await lists(keys(page), ['past/recent']);
    await button(page, 'Load older changes').click();
    await lists(keys(page), ['past/recent', 'past/old']);
    await page.reload();
    await lists(keys(page), ['past/recent', 'past/old']);
  },

  async 'a change of 1,000 keys is counted, and can be listed'() {
    const names = Array.from({ length: 1000 }, (_, i) => 'many/' + String(i).padStart(3, '0'));
    const mod = await putAll(names);
    const page = await openAt(`changes?in=many/&since=${mod + 1}`);
    await live(page);
    await api('kv/deleterange', under('many/'));
    for (const shown of [200, 400, 600, 800]) {
      await page.getByText(`Showing ${shown} of 1,000 changes`).waitFor();
      await page.locator('.omitted button').press('Enter');
    }
    await lists(keys(page), names.toReversed());
  },

  async 'changes have the time of their write, and a gap is marked'() {
    const page = await openAt('changes?in=cut/');
    await live(page);
    const seen = await put('cut/seen', '');
    await lists(keys(page), ['cut/seen']);
    // An outage ends the watch, and no other begins until the routes are removed.
    await page.route('**/v3/**', (route) => route.abort());
    await page.waitForEvent('requestfailed', (request) => request.url().endsWith('/watch'));
    await page.getByText('paused during the outage').waitFor();
    await put('cut/lost', '');
    const compacted = await put('elsewhere', '');
    await compact(compacted);
    await put('cut/late', '');
    await page.unrouteAll();
    await lists(keys(page), ['cut/late', 'cut/seen']);
    const rows = page.locator('.changes li');
    await shows(rows.nth(1), `Revisions ${seen + 1} to ${compacted} were compacted`);
    const { versions } = await api('detcd/history', { key: btoa('cut/late') });
    same(await rows.first().locator('time').getAttribute('datetime'),
      new Date(Number(versions[0].author.unix_ms)).toISOString());
    await page.reload();
    await page.getByText(`Changes up to revision ${compacted} were compacted`).waitFor();
    await lists(keys(page), ['cut/late']);
  },
};
