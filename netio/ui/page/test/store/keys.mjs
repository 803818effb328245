// The tree, the search and the names of keys.
import { text } from 'node:stream/consumers';
import { button, check, go, same, shows, value, write } from '../harness.mjs';
import {
  api, escaped, lists, openAt, openToEdit, put, read, remove, review, shell, under, withoutOwnCalls,
} from './api.mjs';

const hits = (page) => page.locator('.found a');

export default {
  async 'a search counts all its pages, and is repeated on request'() {
    const page = await openAt('keys?find=item-*77');
    await page.getByText('No matches').waitFor();
    await page.getByLabel('Search for keys').fill('*item-*777');
    await button(page, 'Search').click();
    const all = (await read({ ...under('bulk/'), keys_only: true })).map((kv) => kv.key);
    const want = all.filter((key) => key.endsWith('777'));
    await lists(hits(page), want);
    await button(page, 'Continue search').click();
    const { count } = await api('kv/range', { key: 'AA==', range_end: 'AA==', count_only: true });
    const scanned = Number(count).toLocaleString('en');
    await page.getByText(`100 found (${scanned} keys scanned).`).waitFor();

    await put('a/item-777', '');
    await button(page, 'Search').click();
    await page.getByRole('link', { name: 'a/item-777' }).waitFor();
    await remove('a/item-777');
    await page.getByLabel('Include deleted keys').check();
    await page.reload();
    await shows(page.locator('.found del'), 'a/item-777');

    await withoutOwnCalls(page, 'keys?find=bulk/');
    await page.getByText('100 found so far (prefix search only)').waitFor();
    await button(page, 'Continue search').click();
    await lists(hits(page), all.slice(0, 200));
  },

  async 'a write keeps the pages of the tree, and a key can be created beside another'() {
    const page = await openToEdit('bulk/07/item-014003');
    const rows = page.locator('.line.key[aria-level="3"]');
    await page.getByRole('treeitem', { name: 'item-014199' }).waitFor();
    await page.getByRole('treeitem', { name: 'Show more' }).click();
    await page.getByRole('treeitem', { name: 'item-014399' }).waitFor();
    await page.getByLabel('New key name').fill('bulk/07/item-014300a');
    await button(page, 'New key…').click();
    await review(page, 'new', 'Create…');
    await write(page);
    await page.getByRole('treeitem', { name: 'item-014300a' }).waitFor();
    const shown = await rows.allTextContents();
    check(shown.includes('item-014399'), 'the second page is gone');
    const want = await read({ ...under('bulk/07/'), limit: shown.length });
    same(shown, want.map((kv) => kv.key.slice('bulk/07/'.length)));
  },

  async 'a key with an odd name opens, and its command reads it'() {
    const page = await openAt('keys');
    const names = ['-x', 'odd/a  b ', "odd/it's $(id)", 'odd/<img src=x onerror=alert(1)>',
      'odd/\t\n', 'odd/\xc3\xbc', 'odd/\xff\xfe', 'odd/?a=b&c#d%41', 'odd//', 'odd/\0'];
    for (const [i, name] of names.entries()) {
      await put(name, 'value ' + i);
      await go(page, '#/keys?key=' + escaped(name));
      await shows(value(page), 'value ' + i);
      await page.locator('.line.on').waitFor();
      const commands = page.locator('article > .command code');
      same(await commands.count(), name.includes('\0') ? 0 : 1); // no argument can hold a zero
      for (const line of await commands.allInnerTexts()) {
        check((await text(shell(line).stdout)).endsWith(`\nvalue ${i}\n`), line);
      }
    }
  },
};
