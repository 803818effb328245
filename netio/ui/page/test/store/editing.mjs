// What is saved, when, and what becomes of a draft.
import { answering, button, same, shows, value, view, write } from '../harness.mjs';
import { allowWrites, get, lists, openToEdit, put, review } from './api.mjs';

const editor = (page) => page.getByLabel('New value');
const hasFocus = (page, locator) => locator.and(page.locator(':focus')).waitFor();

/** The page's write requests from now on. */
function writesOf(page) {
  const writes = [];
  page.on('request', (r) => { if (r.url().endsWith('/kv/txn')) writes.push(r); });
  return writes;
}

export default {
  async 'what is saved is what was typed and previewed'() {
    await put('edit/json', '{}');
    const page = await openToEdit('edit/json');
    const pasted = '{\n    "a": [1.10,  2],\n\t"b": "ü"\n}';
    for (const text of [pasted, pasted.replace(',  ', ', '), '{"a":[]} ']) {
      const was = Buffer.from((await get('edit/json')).value, 'latin1').toString();
      await review(page, text);
      await lists(page.locator('.difference ins'),
        text.split('\n').filter((line) => !was.split('\n').includes(line)));
      await write(page);
      same((await get('edit/json')).value, Buffer.from(text).toString('latin1'));
      await shows(page.locator('[data-test=revision]'), (await get('edit/json')).mod_revision);
    }
    await button(page, 'Edit').click();
    await button(page, 'Indent JSON').click();
    same(await editor(page).inputValue(), '{\n  "a": []\n}');
    await button(page, 'Compact JSON').click();
    same(await editor(page).inputValue(), '{"a":[]}');
  },

  async 'nothing is written while writes are off, or twice'() {
    await put('edit/once', 'old');
    const page = await openToEdit('edit/once');
    const writes = writesOf(page);
    await review(page, 'new');
    await allowWrites(page).click();
    await page.getByText('Turn on "Allow writes"').waitFor();
    same(await button(page, 'Save').isDisabled(), true);
    await allowWrites(page).click();
    await button(page, 'Save').and(page.locator(':enabled'))
      .evaluate((b) => { b.click(); b.click(); });
    await shows(value(page), 'new');
    await hasFocus(page, page.getByRole('article'));

    await button(page, 'Delete…').click();
    await hasFocus(page, button(page, 'Cancel'));
    await page.keyboard.press('Enter');
    await hasFocus(page, button(page, 'Delete…'));
    await page.keyboard.press('Enter');
    await button(page, 'Delete').dblclick();
    await page.getByText('Key not found').waitFor();
    same([writes.length, await page.getByRole('alert').count()], [2, 0]);
    same(await get('edit/once'), undefined);
  },

  async 'a draft is lost only after a question'() {
    for (const text of ['older', 'old']) await put('edit/draft', text);
    await put('edit/other', 'other');
    const page = await openToEdit('edit/draft');
    await button(page, 'Edit').click();
    await editor(page).fill('my work');
    const other = () => page.getByRole('treeitem', { name: 'other' }).click();
    for (const leave of [other, () => view(page, 'Users'), () => button(page, 'Cancel').click(),
      () => button(page, 'Restore…').click(), () => page.evaluate(() => location.reload())]) {
      await answering(page, false, leave);
      await page.waitForURL(/key=edit\/draft$/);
      same(await editor(page).inputValue(), 'my work');
    }
    same(await answering(page, true, other), 'Discard your unsaved edit of edit/draft?');
    await shows(value(page), 'other');
  },

  async 'a draft cannot change while it is being saved'() {
    await put('edit/slow', 'old');
    const page = await openToEdit('edit/slow');
    const held = Promise.withResolvers();
    await page.route('**/kv/txn', held.resolve);
    await review(page, 'new');
    await button(page, 'Save').click();
    const route = await held.promise;
    await page.locator('[aria-busy=true]').waitFor();
    // The response closes the editor, with all that was typed in the meantime.
    same(await button(page, 'Back to editor').count(), 0);
    await route.abort();
    await button(page, 'Back to editor').click();
    same(await editor(page).inputValue(), 'new');
  },

  async 'no refresh or second click lifts the conflict check'() {
    await put('edit/shared', 'old');
    const page = await openToEdit('edit/shared');
    const conflict = page.locator('[data-test=conflict]');
    await button(page, 'Edit').click();
    await editor(page).fill('mine');
    const first = await put('edit/shared', 'theirs');
    await button(page, 'Refresh (key modified)').click();
    await button(page, 'Review changes').click();
    await shows(conflict, 'modified at revision ' + first);
    same(await button(page, 'Save').isDisabled(), true);
    await page.getByLabel('Overwrite that change').check();
    const second = await put('edit/shared', 'theirs again');
    await button(page, 'Save').click();
    await shows(conflict, 'modified at revision ' + second);
    await shows(page.locator('.difference del'), 'theirs again');
    same(await button(page, 'Save').isDisabled(), true);
    same((await get('edit/shared')).value, 'theirs again');
    await page.getByLabel('Overwrite that change').check();
    await write(page);
    same((await get('edit/shared')).value, 'mine');
  },
};
