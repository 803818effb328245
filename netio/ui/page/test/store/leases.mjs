// Leases and locks.
import { button, open, openKey, plan, same, shows, value, view } from '../harness.mjs';
import {
  api, leaseName, lists, openAt, put, read, remove, under, withoutOwnCalls,
} from './api.mjs';

const card = (page, name) => page.locator(`section[aria-label="${name}"]`);
const locks = (page) => card(page, 'Locks and elections');
const deploy = (page) => locks(page).locator('tbody tr').filter({ hasText: 'locks/deploy' });

/** The contenders for locks/deploy as the page should name them, the holder first. */
async function contenders() {
  const keys = await read(under('locks/deploy/'));
  same(keys.length, 500);
  return keys.sort((a, b) => a.create_revision - b.create_revision)
    .map((kv) => `${kv.value} lease ${leaseName(kv.lease)}`);
}

async function showsHolder(page) {
  const [holder] = await contenders();
  const cells = deploy(page).getByRole('cell');
  same([await cells.nth(1).textContent(), await cells.nth(3).locator('summary').textContent()],
    [holder, '499']);
  await shows(locks(page), `Showing ${await locks(page).locator('tbody tr').count()} of 121 locks`);
  same(await locks(page).getByText('false-lock').count(), 0);
}

export default {
  async 'every lock is listed, with its oldest key as the holder'() {
    const page = await openAt('leases');
    await showsHolder(page);
    await deploy(page).locator('summary').click();
    await page.reload(); // the list stays open
    for (const shown of [100, 200, 300, 400]) {
      await shows(deploy(page), `Showing ${shown} of 499 waiters`);
      await button(deploy(page), 'Show more').click();
    }
    await lists(page.locator('.waiters li'), (await contenders()).slice(1));
    await deploy(page).locator('summary').click();
    for (const shown of [50, 100]) {
      const notice = page.locator('.omitted', { hasText: `${shown} of 121 locks` });
      await button(notice, 'Show more').click();
    }
    const names = (await read(under('locks/'))).map((kv) => kv.key.replace(/\/\w+$/, ''));
    await lists(locks(page).locator('td:first-child'), [...new Set(names)]);
  },

  async 'locks are found where the server cannot search for them'() {
    await put('false-lock/1', ''); // it is named after a lease, but does not have it
    const page = await openAt('access');
    await withoutOwnCalls(page, 'leases');
    await showsHolder(page);
    await remove('false-lock/1');
  },

  async 'a lock does not show a secret'() {
    await put('/a/secrets/1', 'hunter2', '1');
    const page = await openAt('leases');
    await shows(locks(page), '(secret value)');
    same((await page.content()).includes('hunter2'), false);
    await remove('/a/secrets/1');
  },

  async 'leases and their keys can be listed to the end'() {
    const page = await openAt('leases');
    const leases = card(page, 'Leases');
    const ids = (await api('lease/leases')).leases.map((l) => leaseName(l.ID));
    await shows(leases, 'Showing 50 of 5,000 leases');
    await button(leases, 'Show more').click();
    await lists(leases.locator('td:first-child'), ids.slice(0, 100));
    await openKey(page, 'leased/007');
    await page.getByRole('link', { name: '0000000000000001' }).click();
    await leases.getByText('130 keys').click();
    await shows(leases, 'Showing 100 of 130 keys');
    await button(leases, 'Show more').click();
    await lists(leases.locator('li'), (await read(under('leased/'))).map((kv) => kv.key));
  },

  async 'a learner shows keys, their history and locks, and says what it lacks'() {
    await put('learned', 'one');
    await put('learned', 'two');
    const page = await open(plan.learner + '/ui/#/leases');
    await showsHolder(page);
    await page.getByText('learner, and cannot list leases').waitFor();
    await openKey(page, 'learned');
    await shows(value(page), 'two');
    await page.locator('.versions li').nth(1).waitFor();
    await page.getByText('need a detcd voter').waitFor();
    for (const name of ['Users', 'Changes']) {
      await view(page, name);
      await page.getByRole('heading', { level: 1, name }).waitFor();
      await shows(page.getByRole('alert'), 'This member is a learner');
    }
  },
};
