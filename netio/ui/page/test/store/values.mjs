// Large values, their versions, and secrets.
import { randomBytes } from 'node:crypto';
import { button, check, go, open, openKey, same, shows, value, view, write } from '../harness.mjs';
import {
  compact, get, lists, openAt, openToEdit, put, remove, review, serveUI, withoutOwnCalls,
} from './api.mjs';

const mebibyte = 1 << 20;
const revision = (page, mod) => button(page, 'Revision ' + mod);
const marked = (page) => page.locator('.difference mark');
const bytesIn = (dump) =>
  dump.split('\n').map((line) => line.slice(8, 56).replaceAll(' ', '')).join('');

async function copied(page) {
  await page.getByRole('button', { name: 'Copy value' }).click();
  await page.getByText('Copied').waitFor();
  return page.evaluate(() => navigator.clipboard.readText());
}

const hides = async (page) =>
  check(!(await page.content()).includes('hunter'), 'a secret is shown');

export default {
  async 'a binary value of 1 MiB is copied and compared to its end'() {
    const start = '\0' + randomBytes(mebibyte - 2).toString('latin1');
    await put('large/binary', start + '\x11');
    const mod = await put('large/binary', start + '\xee');
    const page = await openAt('keys?key=large/binary',
      { permissions: ['clipboard-read', 'clipboard-write'] });
    await page.getByText(/Showing 100,000 of [\d,]+ characters/).waitFor();
    const stored = Buffer.from((await get('large/binary')).value, 'latin1');
    check(bytesIn(await copied(page)) === stored.toString('hex'), 'the copy differs');
    await revision(page, mod).click();
    await shows(page.locator('.difference del'), /^0ffff0 .* 11 /);
    await shows(page.locator('.difference ins'), /^0ffff0 .* ee /);
    await page.getByRole('switch').click();
    await button(page, 'Restore…').click();
    await shows(page.locator('.edit ins'), /^0ffff0 .* 11 /);
    await write(page);
    check((await get('large/binary')).value === start + '\x11', 'the restored value differs');
  },

  async 'a text of 1 MiB is shown whole, and each of its changes'() {
    const lines = Array.from({ length: mebibyte / 128 }, (_, i) => String(i).padEnd(127, '.'));
    await put('large/text', lines.join('\n'));
    const everyLine = await put('large/text', lines.join('!\n'));
    const half = 'x'.repeat(mebibyte / 2);
    await put('large/line', `{"a":"${half}","n":1,"b":"${half}"}`);
    const oneLine = await put('large/line', `{"a":"${half}","n":2,"b":"${half}"}`);
    const page = await openAt(`keys?key=large/text&revisions=${everyLine}`);
    await page.getByText('Showing 500 of 16,383 lines').waitFor();
    await button(page, 'Show all').click();
    await button(page, 'Show all').waitFor({ state: 'detached' });
    check(await value(page).textContent() === (await get('large/text')).value, 'the text differs');
    await go(page, `#/keys?key=large/line&format=text&revisions=${oneLine}`);
    await lists(marked(page), ['1', '2']);
    await shows(value(page), '{"a":"xxx');
  },

  async 'detcdctl ui passes on a response of over 4 MiB'() {
    await put('large/text', 'x');
    const keys = ['a', 'b', 'c', 'd', 'e'].map((name) => 'huge/' + name);
    for (const key of keys) await put(key, 'x'.repeat(mebibyte));
    const page = await open(await serveUI() + '#/changes?in=huge/');
    await lists(page.locator('.changes .key'), keys.toReversed());
    const response = await page.request.post(new URL('../v3/kv/range', page.url()).href, {
      headers: { Origin: new URL(page.url()).origin },
      data: { key: btoa('huge/'), range_end: btoa('huge0') } });
    same((await response.json()).count, '5');
  },

  async 'numbers are shown as they are stored'() {
    const managedFields = '[{"manager":"kubectl"}]';
    await put('numbers',
      `{"apiVersion":"v1","kind":"X","metadata":{"managedFields":${managedFields}},` +
      '"id":12345678901234567890,"v":1.10,"e":1e400}');
    await put('deep', '['.repeat(100_000) + ']'.repeat(100_000));
    const page = await openAt('keys?key=numbers');
    await shows(value(page), /\nid: 12345678901234567890\nv: 1\.10\ne: 1e400\n/);
    await page.getByText('managedFields is shown only as JSON').waitFor();
    await button(page, 'JSON').click();
    await page.reload();
    await shows(value(page), /"kubectl"[^]*"id": 12345678901234567890,\s+"v": 1\.10,/);
    await openKey(page, 'deep');
    await shows(value(page), '[[[');
  },

  async 'each version is compared with its predecessor, and listed once'() {
    const mods = [];
    for (let i = 0; i < 45; i++) mods.unshift(await put('versions', `first\nn=${i}\nlast\n`));
    const page = await openAt('keys?key=versions');
    const listed = page.locator('.turn-button');
    const rows = (n) => mods.slice(0, n).map((mod) => '▸ Revision ' + mod);
    await revision(page, mods[19]).click();
    await lists(page.locator('.difference :is(del, ins)'), ['n=24', 'n=25']);
    await revision(page, mods[19]).click();
    await button(page, 'Load older versions').evaluate((b) => { b.click(); b.click(); });
    await lists(listed, rows(40));
    await compact(mods[41]);
    await button(page, 'Load older versions').click();
    await lists(listed, rows(42));
    await page.getByText('Older versions were compacted').waitFor();
    await revision(page, mods[41]).click();
    await page.getByText('the previous version was compacted').waitFor();
    await shows(page.locator('.difference'), 'n=3');
    same(await page.locator('.difference ins').count(), 0);

    await withoutOwnCalls(page, 'keys?key=versions');
    for (const n of [20, 40]) {
      await lists(listed, rows(n));
      await button(page, 'Load older versions').click();
    }
    await lists(listed, rows(42));
  },

  async 'a secret can be created, deleted and restored, and stays hidden'() {
    const key = '/app/secrets/token';
    const page = await openToEdit(key);
    await review(page, 'hunter2', 'Create…');
    await shows(page.locator('.difference ins'), 'hunter2');
    await write(page);
    await page.getByText('This is a secret.').waitFor();
    await hides(page);
    await button(page, 'Delete…').click();
    await button(page, 'Delete').click();
    await page.getByText('Key not found').waitFor();
    await button(page, 'Restore…').click();
    const reveal = button(page.locator('.edit'), 'Reveal secret');
    await reveal.waitFor();
    await hides(page);
    await reveal.click();
    await shows(page.locator('.difference ins'), 'hunter2');
    await write(page);
    same((await get(key)).value, 'hunter2');
    await openKey(page, 'elsewhere');
    await openKey(page, key);
    await page.getByText('This is a secret.').waitFor();
  },

  async 'the page hides what the command line hides'() {
    const secrets = {
      'app/secrets/db': 'hunter2',
      'nested/list': '{"kind":"List","items":[{"kind":"Secret","data":{"p":"hunter2"}}]}',
      'nested/array': '[{"kind":"Secret","stringData":{"p":"hunter2"}}]',
      'nested/yaml': 'items:\n- kind: Secret\n  data: hunter2\n',
    };
    const page = await openAt('keys');
    for (const [key, secret] of Object.entries(secrets)) {
      await put(key, secret);
      await openKey(page, key);
      await page.getByText('Value size').waitFor();
      await hides(page);
      await button(page, 'Reveal secret').click();
      await shows(value(page), 'hunter2');
    }
    await put('nested/reference', '{"ref":{"kind":"Secret","name":"db"}}');
    await openKey(page, 'nested/reference');
    await shows(value(page), '"db"');
  },

  async 'a Secret under any key stays hidden in its history and changes'() {
    const page = await openAt('keys');
    const forms = ['{"kind":"Secret","data":"hunter2"}', 'kind: Secret\ndata: hunter2\n'];
    for (const [i, secret] of forms.entries()) {
      const key = 'hidden/' + i;
      const mods = [await put(key, 'plain'), await put(key, secret), await remove(key)];
      await go(page, `#/keys?key=${key}&revisions=${mods.join('-')}`);
      await shows(page.locator('.difference'), 'plain');
      await button(page, 'Reveal secret').nth(1).waitFor();
      await hides(page);
      await button(page, 'Reveal secret').first().click();
      await shows(page.locator('.difference del'), 'hunter2');
    }
    await view(page, 'Changes');
    for (const n of [0, 1]) {
      await button(page, 'Show diff').first().click();
      await button(page, 'Reveal secret').nth(n).waitFor();
    }
    await hides(page);
  },
};
