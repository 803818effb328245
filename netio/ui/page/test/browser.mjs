// Uses the page in a browser as people do. TestUI_InABrowser (netio/e2e) starts it, with the
// addresses and users in its first argument, and does what it is asked for on standard output.
import { mkdirSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { chromium } from 'playwright-core';

const { browser: executablePath, members, local, certified, root, alice, pictures } = JSON.parse(process.argv[2]);
const answers = createInterface({ input: process.stdin })[Symbol.asyncIterator]();

/** Has the test do something to the cluster. */
async function ask(...words) {
  console.log('do ' + JSON.stringify(words));
  const { value } = await answers.next();
  if (value !== 'done') throw new Error(`${words[0]}: ${value}`);
}

function check(right, what) { if (!right) throw new Error(what); }

const browser = await chromium.launch({
  executablePath,
  args: ['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking', '--disable-component-update', '--disable-sync'],
});
const wrong = [];

/** Opens a page of its own, whose errors fail the test. */
async function open(address, options = {}) {
  const context = await browser.newContext({ ignoreHTTPSErrors: true, viewport: { width: 1280, height: 860 }, ...options });
  context.setDefaultTimeout(30_000);
  const page = await context.newPage();
  page.on('pageerror', (e) => wrong.push(`an error on ${page.url()}: ${e.stack}`));
  page.on('console', (m) => { if (/Content Security Policy|Trusted/.test(m.text())) wrong.push(m.text()); });
  page.on('dialog', (d) => { wrong.push('a value was run as a script'); d.dismiss(); });
  page.on('request', (r) => { if (new URL(r.url()).host !== new URL(address).host) wrong.push('a request to ' + r.url()); });
  await page.goto(address);
  return page;
}

async function logIn(page, { name, password }) {
  await page.getByLabel('User').fill(name);
  await page.getByLabel('Password').fill(password);
  await page.getByRole('button', { name: 'Log in' }).click();
}

const view = (page, name) => page.getByRole('navigation', { name: 'Views' }).getByRole('link', { name, exact: true }).click();
const heading = (page, name) => page.getByRole('heading', { level: 1, name }).waitFor();
const go = (page, hash) => page.evaluate((h) => { location.hash = h; }, hash);
const value = (page) => page.locator('[data-test=value]');
const shows = (locator, text) => locator.filter({ hasText: text }).first().waitFor();

const steps = {
  async 'a user has no more rights than its own'() {
    const page = await open(members.m0);
    await logIn(page, { ...alice, password: 'wrong' });
    await page.getByText('User and password do not match.').waitFor();
    await logIn(page, alice);
    await heading(page, 'Cluster');
    await view(page, 'Keys');
    const folder = page.getByRole('treeitem', { name: 'app/' });
    await folder.click();
    await page.getByRole('treeitem', { name: 'color' }).click();
    await shows(value(page), 'blue');
    check(await page.getByRole('treeitem', { name: 'other' }).count() === 0, 'alice sees keys that she may not read');
    await go(page, '#/keys?key=other');
    await page.getByText('You may not see or do this').first().waitFor();
    await view(page, 'Users');
    await page.getByRole('cell', { name: 'alice' }).waitFor();
    await page.context().close();
  },

  async 'each view opens'() {
    const page = await open(members.m0);
    await logIn(page, root);
    await heading(page, 'Cluster');
    for (const name of Object.keys(members)) await page.getByRole('cell', { name }).first().waitFor();
    await view(page, 'Keys');
    await page.getByRole('treeitem', { name: 'odd' }).click();
    await shows(value(page), '<img src=x onerror=alert(1)>');
    await page.getByLabel('Search for keys').fill('app/c');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('link', { name: 'app/color' }).first().waitFor();
    await view(page, 'Leases and locks');
    await page.getByRole('link', { name: 'locks/report' }).first().waitFor();
    await page.getByText('worker').first().waitFor();
    await view(page, 'Users');
    await page.getByRole('cell', { name: 'alice' }).waitFor();
    await page.getByLabel('User', { exact: true }).selectOption('alice');
    await page.getByLabel('Key', { exact: true }).fill('app/x');
    await page.getByText('Yes, by the role').waitFor();
    if (await page.getByRole('link', { name: 'Space', exact: true }).count()) {
      await view(page, 'Space');
      await page.getByRole('link', { name: /^app\// }).first().click();
      await page.getByRole('link', { name: /color/ }).first().waitFor();
    }
    await view(page, 'Changes');
    await page.getByText('live').waitFor();
    await ask('put', 'app/new', '1');
    await page.getByRole('link', { name: 'app/new' }).waitFor();
    await page.context().close();
  },

  async 'an edit is made, undone, and gives way to others'() {
    const page = await open(members.m1 + '#/keys?key=app/color');
    await logIn(page, root);
    await shows(value(page), 'blue');
    check(await page.getByRole('button', { name: 'Edit' }).count() === 0, 'changes are allowed from the start');
    await page.getByRole('switch').click();
    const edit = async (text) => {
      await page.getByRole('button', { name: 'Edit' }).click();
      await page.getByLabel('New value').fill(text);
      await page.getByRole('button', { name: 'Show the difference' }).click();
      await shows(page.locator('.difference ins'), text);
    };
    await edit('red');
    await page.getByRole('button', { name: 'Write', exact: true }).click();
    await shows(value(page), 'red');
    await page.getByRole('button', { name: 'Put it back …' }).first().click();
    await shows(page.locator('.difference ins'), 'blue');
    await page.getByRole('button', { name: 'Write', exact: true }).click();
    await shows(value(page), 'blue');
    await edit('green');
    await ask('put', 'app/color', 'gold');
    await page.getByRole('button', { name: 'Write', exact: true }).click();
    await page.getByText('Somebody else has written this key meanwhile').waitFor();
    await shows(page.locator('.difference del'), 'gold');
    await page.getByRole('button', { name: 'Cancel' }).click();
    await shows(value(page), 'gold');
    await page.context().close();
  },

  async 'objects of Kubernetes can be read'() {
    const page = await open(members.m2 + '#/keys?key=/registry/deployments/default/web');
    await logIn(page, root);
    await shows(value(page), /kind: Deployment[^]*replicas: 5[^]*image: shop\/web:1.4[^]*cpu: 500m[^]*port: 8080[^]*maxUnavailable: 25%/);
    await page.getByText('kubectl-client-side-apply').waitFor();
    await ask('put', 'sealed', 'k8s:enc:aesgcm:v1:key1:x');
    await go(page, '#/keys?key=sealed');
    await shows(value(page), 'This is encrypted by Kubernetes with aesgcm.');
    await ask('put', 'damaged', 'k8s\0hunter2');
    await go(page, '#/keys?key=damaged');
    await page.getByText('This is a secret.').waitFor();
    await page.context().close();
  },

  async 'secrets stay hidden until asked for'() {
    const page = await open(members.m1 + '#/keys?key=/registry/secrets/default/db');
    await logIn(page, root);
    await page.getByText('This is a secret.').waitFor();
    check(!(await page.content()).includes('hunter2'), 'a secret is in the page');
    await page.getByRole('button', { name: 'Show the secret' }).click();
    await shows(value(page), 'hunter2');
    await page.context().close();
  },

  async 'the command line serves the same page'() {
    const page = await open(local);
    await heading(page, 'Cluster');
    await view(page, 'Keys');
    await page.getByRole('treeitem', { name: 'app/' }).waitFor();
    await go(page, '#/keys?key=/registry/deployments/default/web');
    await shows(value(page), 'kind: Deployment');
    await page.context().close();
    const other = await open(certified); // its member lets nobody in without a certificate
    await shows(other.locator('[data-test=leader]'), 'm0');
    await other.context().close();
  },

  async 'a leader is killed while one looks'() {
    const page = await open(members.m0, { viewport: { width: 390, height: 800 }, colorScheme: 'dark' });
    await logIn(page, root);
    const leader = page.locator('[data-test=leader]');
    await leader.filter({ hasText: /^m\d$/ }).waitFor();
    const first = await leader.textContent();
    let watching = page;
    if (first === 'm0') { // look from elsewhere, and stay here to see that the page tells
      watching = await open(members.m1);
      await logIn(watching, root);
      await shows(watching.locator('[data-test=leader]'), first);
    }
    await ask('kill', first);
    await watching.locator('[data-test=leader]').filter({ hasText: /^m\d$/ }).filter({ hasNotText: first }).waitFor();
    check(await watching.getByRole('heading', { name: 'Log in' }).count() === 0, 'the page has logged out');
    if (watching !== page) await page.getByText('has not answered').waitFor();
    await ask('start', first);
    await page.getByText('has not answered').waitFor({ state: 'detached' });
    await shows(page.locator('[data-test=leader]'), /^m\d$/);
  },
};

let failed = 0;
for (const [name, step] of Object.entries(steps)) {
  const began = Date.now();
  try {
    await step();
    if (wrong.length) throw new Error(wrong.splice(0).join('\n'));
    console.log(`ok ${name} (${Date.now() - began} ms)`);
  } catch (e) {
    failed++;
    console.log(`FAILED ${name}: ${e.stack}`);
    const page = browser.contexts().at(-1)?.pages().at(-1);
    if (page) console.log((await page.locator('body').innerText().catch(() => '')).slice(0, 3000));
    if (page && pictures) {
      mkdirSync(pictures, { recursive: true });
      await page.screenshot({ path: `${pictures}/${failed}.png` }).catch(() => {});
    }
    for (const context of browser.contexts()) await context.close();
    wrong.length = 0;
  }
}
await browser.close();
process.exit(failed ? 1 : 0);
