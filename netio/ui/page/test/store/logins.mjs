// Users with few permissions, many users, and logins that end.
import { button, go, heading, logIn, open, same, shows, view } from '../harness.mjs';
import {
  actAs, allowWrites, api, leaseName, lists, openAt, put, serveUI, withoutOwnCalls,
} from './api.mjs';

const user = (name) => ({ name, password: 'secret' });

async function addUser(name, role) {
  await api('auth/user/add', user(name));
  await api('auth/user/grant', { user: name, role });
}

let enabled;
/** Enables authentication. The role team has two ranges and a key, none of them a prefix. */
const withAuthentication = () => enabled ??= (async () => {
  for (const name of ['root', 'team']) await api('auth/role/add', { name });
  const ranges = [['/team-a/', '/team-b/'], ['/team-c/2', '/team-c/4'], ['/single', '']];
  for (const [key, end] of ranges) {
    const perm = { permType: 'READWRITE', key: btoa(key), range_end: btoa(end) };
    await api('auth/role/grant', { name: 'team', perm });
  }
  await addUser('root', 'root');
  await addUser('bob', 'team');
  await api('auth/enable');
  await actAs(user('root'));
})();

async function openAs(name, hash) {
  await withAuthentication();
  const page = await openAt(hash);
  await logIn(page, user(name));
  await button(page, 'Log out').waitFor();
  return page;
}

const changePassword = (name) => api('auth/user/changepw', { name, password: 'changed' });

export default {
  async 'a user with range permissions gets its keys, locks and changes'() {
    const { ID: lease } = await api('lease/grant', { TTL: 600 });
    const lock = '/team-a/lock/' + BigInt(lease).toString(16);
    await put(lock, 'holder', lease);
    await put('/team-b/foreign', '', lease);
    for (const key of ['/single', '/team-a/x', '/team-a2', '/team-c/1', '/team-c/3', '/team-c/4']) {
      await put(key, '');
    }
    const page = await openAs('bob', 'keys?in=/team-c/');
    for (const lacksOwnCalls of [false, true]) {
      if (lacksOwnCalls) await withoutOwnCalls(page, 'keys?in=/team-c/');
      await lists(page.locator('.line:is(.key, .folder)'),
        ['/single', '▸/team-a/', '/team-a2', '▾/team-c/', '3']);
      await page.getByText('Only the keys that you may read').waitFor();
      await view(page, 'Leases and locks');
      await shows(page.getByRole('row'), `/team-a/lockholder lease ${leaseName(lease)}`);
      await shows(page.getByRole('row'), 'you may not read all');
      await view(page, 'Changes');
      await lists(page.locator('.choose'),
        ['/single', '[/team-a/, /team-b/)', '[/team-c/2, /team-c/4)']);
      await lists(page.locator('.changes .key'), ['/single']);
      await page.locator('.choose').nth(1).click();
      await lists(page.locator('.changes .key'), ['/team-a2', '/team-a/x', lock]);
      await shows(page.locator('.command'), /watch --rev \d+ \/team-a\/ \/team-b\//);
      await view(page, 'Users');
      await page.getByText('Only the root role sees other users').waitFor();
      same(await page.getByRole('alert').count(), 0);
    }
  },

  async 'all of over 500 users are listed'() {
    await withAuthentication();
    await Promise.all(Array.from({ length: 10 }, async (_, i) => {
      for (let j = 0; j < 51; j++) await api('auth/user/add', user(`user ${i}${j + 10}`));
    }));
    await addUser('zoë', 'team');
    const page = await openAs('root', 'access');
    await lists(page.locator('section[aria-label=Users] td:first-child'),
      (await api('auth/user/list')).users);
    await page.getByLabel('User', { exact: true }).selectOption('zoë');
    await page.getByLabel('Key', { exact: true }).fill('/team-a2');
    await page.getByText('Allowed by role team').waitFor();
    for (const order of ['role', '-role']) {
      await page.getByRole('button', { name: 'Role' }).click();
      await page.waitForURL(new RegExp(`user=zo%C3%AB&key=/team-a2&sort-roles=${order}$`));
    }
    await lists(page.locator('section[aria-label=Roles] td:first-child'), ['team', 'root']);
  },

  async 'a login that ends offers the draft, and leaves nothing to the next user'() {
    await withAuthentication();
    await addUser('admin', 'root');
    const page = await openAs('admin', 'keys?key=bulk/00/item-000001');
    await allowWrites(page).click();
    await button(page, 'Edit').click();
    await page.getByLabel('New value').fill('my work');
    await changePassword('admin');
    await heading(page, 'Your login has ended');
    same(await page.getByLabel('Unsaved value').inputValue(), 'my work');
    await button(page, 'Discard and log in').click();
    await heading(page, 'Log in');
    await logIn(page, user('bob'));
    await heading(page, 'Cluster');
    await go(page, '#/keys');
    await page.getByText('Only the keys that you may read').waitFor();
    same(/bulk|item-|my work/.test(await page.content()), false);
    same(await allowWrites(page).isChecked(), false);
  },

  async 'detcdctl ui with a changed password advises a new login'() {
    await withAuthentication();
    await addUser('carol', 'root');
    const page = await open(await serveUI('--user carol:secret') + '#/keys');
    await page.getByRole('treeitem', { name: 'bulk/' }).waitFor();
    await changePassword('carol');
    await heading(page, 'Log in again');
    await page.reload();
    await heading(page, 'Log in again');
    same(await page.locator('.banner, .note').count(), 0);
  },
};
