// The store as its API reports it, and pages that show it. A character stands for a byte.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { button, go, open, plan, same } from '../harness.mjs';

let token = '';

export async function api(path, body = {}) {
  const response = await fetch(`${plan.voter}/v3/${path}`, {
    method: 'POST', body: JSON.stringify(body), headers: token ? { Authorization: token } : {} });
  if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
  return response.json();
}

export async function actAs(user) { ({ token } = await api('auth/authenticate', user)); }

export const prefixEnd = (p) => p.slice(0, -1) + String.fromCharCode(p.at(-1).charCodeAt(0) + 1);
export const under = (prefix) => ({ key: btoa(prefix), range_end: btoa(prefixEnd(prefix)) });
const revisionOf = (response) => Number(response.header.revision);

/** These three return the revision that they made. */
export const put = (key, value, lease) =>
  api('kv/put', { key: btoa(key), value: btoa(value), lease }).then(revisionOf);
export const remove = (key) => api('kv/deleterange', { key: btoa(key) }).then(revisionOf);
export const putAll = (keys, value = '') => api('kv/txn', {
  success: keys.map((key) => ({ request_put: { key: btoa(key), value: btoa(value) } })),
}).then(revisionOf);

export const compact = (revision) => api('kv/compaction', { revision });

export async function read(request) {
  const { kvs = [] } = await api('kv/range', request);
  return kvs.map((kv) => ({ ...kv, key: atob(kv.key), value: atob(kv.value ?? '') }));
}
export const get = async (key) => (await read({ key: btoa(key) }))[0];

export const leaseName = (id) => BigInt(id).toString(16).padStart(16, '0');

export const escaped = (key) => key.replace(/[^\w/-]/g,
  (c) => '%' + c.charCodeAt(0).toString(16).padStart(2, '0'));

export const openAt = (hash, options) => open(`${plan.voter}/ui/#/${hash}`, options);

export const allowWrites = (page) => page.getByRole('switch', { name: 'Allow writes' });

/** Opens a key with writes allowed. */
export async function openToEdit(key) {
  const page = await openAt('keys?key=' + escaped(key));
  await allowWrites(page).click();
  return page;
}

/** Types a new value, and opens its preview. */
export async function review(page, text, begin = 'Edit') {
  await button(page, begin).click();
  await page.getByLabel('New value').fill(text);
  await button(page, 'Review changes').click();
}

/** Makes the page's server lack detcd's own calls, like etcd. */
export async function withoutOwnCalls(page, hash) {
  await page.route('**/v3/detcd/*', (route) => route.fulfill({ status: 404, body: 'Not Found' }));
  await go(page, '#/' + hash);
  await page.reload();
}

/** Waits until a locator has want's number of elements, and compares their texts with it. */
export async function lists(locator, want) {
  await locator.nth(want.length - 1).waitFor();
  await locator.nth(want.length).waitFor({ state: 'detached' });
  same(await locator.allTextContents(), want);
}

/** Runs a shell command, which can use detcdctl. It ends when the process does, or is killed. */
export function shell(line) {
  const env = { PATH: `${plan.tools}:${process.env.PATH}`, ETCDCTL_ENDPOINTS: plan.voter };
  const child = spawn('bash', ['-c', line], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  process.once('exit', () => child.kill());
  return child;
}

/** Starts `detcdctl ui`, and returns its URL. */
export async function serveUI(flags = '') {
  for await (const line of createInterface(shell(`exec detcdctl ui ${flags}`).stdout)) return line;
  throw new Error('detcdctl ui printed no URL');
}
