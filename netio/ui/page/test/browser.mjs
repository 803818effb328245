// Tests the web UI against three members with TLS and users. TestUI_InABrowser starts it.
import {
  answering, ask, browser, button, check, go, heading, logIn, open, openKey, plan, run, same, shows,
  value, view, write, wrong,
} from './harness.mjs';

const { members, local, m0Last, certified, proxied, plain, otherSite, root, alice } = plan;

/** A page in which root may change keys. */
async function openForChanges() {
  const page = await open(members.m0);
  await logIn(page, root);
  await heading(page, 'Cluster');
  await page.getByRole('switch', { name: 'Allow writes' }).click();
  return page;
}

const noQuorum = /Quorum lost|No leader/;

/** Each view tells of an outage, and shows what the member knows. */
async function looksWithoutMajority(page) {
  await page.getByRole('alert').getByText(noQuorum).waitFor();
  await go(page, '#/cluster?events=all'); // the short list may omit the awaited event
  await button(page, 'm2').first().click();
  await shows(page.locator('.events'), 'became unhealthy (no_quorum)');
  check(await page.locator('.note.good').count() === 0, 'all is said to be well');
  await page.getByText(noQuorum).waitFor(); // fails if it is said twice
  await shows(page.locator('.command'), 'detcdctl top --cluster');
  check(await page.getByText('endpoint status').count() === 0, 'a command is named that needs a majority');
  await view(page, 'Keys');
  await openKey(page, 'app/size');
  await shows(value(page), 'width');
  await page.getByRole('treeitem', { name: 'color' }).waitFor();
  await page.getByRole('region', { name: 'History' }).getByText('created').waitFor();
  await view(page, 'Storage');
  await page.getByRole('link', { name: /^app\// }).first().waitFor();
  await view(page, 'Leases and locks');
  await page.getByText('worker').first().waitFor();
  await view(page, 'Users');
  await page.getByText('users and roles requires quorum').waitFor();
  await view(page, 'Changes');
  await page.getByText('paused during the outage').waitFor();
  await page.getByRole('alert').getByText('may be stale').waitFor();
  await shows(page.getByRole('alert'), 'docs/disaster-recovery.md#recover-from-quorum-loss');
}

/** The banner's verdict does not flicker when one of its calls fails. */
async function keepsVerdictAfterFailedCall(page) {
  const activity = /detcd\/activity/;
  const verdict = page.locator('[data-test=verdict]');
  await verdict.waitFor();
  await Promise.all([
    page.waitForEvent('requestfailed', (request) => activity.test(request.url())),
    page.route(activity, (route) => route.abort(), { times: 1 }),
  ]);
  await page.waitForRequest(activity); // so the page has handled the failure
  // A late status probe replaces the verdict, and rightly.
  const text = await page.getByRole('alert').innerText();
  check(!text.includes('needs its peers'), 'the verdict is gone: ' + text);
}

const steps = {
  async 'a user has no more rights than its own'() {
    const page = await open(members.m0);
    await logIn(page, { ...alice, password: 'wrong' });
    await page.getByText('Invalid user name or password.').waitFor();
    await logIn(page, alice);
    await heading(page, 'Cluster');
    await view(page, 'Keys');
    await page.getByRole('treeitem', { name: 'color' }).click();
    await shows(value(page), 'blue');
    check(await page.getByRole('treeitem', { name: 'other' }).count() === 0, 'alice sees keys that she may not read');
    await go(page, '#/keys?key=other');
    await page.getByText('Your roles do not allow').first().waitFor();
    await view(page, 'Users');
    await page.getByRole('cell', { name: 'alice' }).waitFor();
    await page.reload(); // which does not log out
    await view(page, 'Changes');
    await page.getByRole('link', { name: 'app/…' }).waitFor();
    await shows(page.getByRole('region', { name: 'Watch events' }).getByRole('status'), 'live');
    await button(page, 'Log out').click();
    await heading(page, 'Log in');
    await page.context().close();
  },

  async 'access: the next user gets nothing of the previous one'() {
    const page = await openForChanges();
    await openKey(page, 'other');
    await page.getByRole('treeitem', { name: 'odd' }).waitFor();
    // The token has expired, and the password has changed.
    await page.route('**/v3/**', (route) => {
      const headers = route.request().headers();
      if (headers.authorization) return route.continue({ headers: { ...headers, authorization: 'expired.1' } });
      return route.continue({ postData: route.request().postData().replace(root.password, 'changed') });
    });
    await heading(page, 'Log in');
    await page.unrouteAll({ behavior: 'wait' });
    await logIn(page, alice);
    await heading(page, 'Cluster');
    same(await page.getByRole('switch', { name: 'Allow writes' }).isChecked(), false);
    await view(page, 'Keys');
    await page.getByRole('treeitem', { name: 'app/' }).waitFor();
    same(await page.getByRole('treeitem', { name: /odd|other/ }).count(), 0);
    await page.context().close();
  },

  async 'access: a key is no flag of an offered command'() {
    const page = await open(members.m0);
    await logIn(page, root);
    await heading(page, 'Cluster');
    await ask('put', '--user=x/k', 'v');
    for (const [hash, command] of [
      ['#/keys?key=--user=x/k', 'detcdctl get -- --user=x/k'],
      ['#/keys?key=--user=x/k', 'detcdctl blame -- --user=x/k'],
      ['#/keys?in=--user=x/', '--limit 100 -- --user=x/'],
      ['#/space?in=--user=x/', 'detcdctl du -- --user=x/'],
      ['#/changes?in=--user=x/', /ETCDCTL_WATCH_KEY=--user=x\/ detcdctl watch --rev \d+ --prefix/],
    ]) {
      await go(page, hash);
      await shows(page.locator('.command'), command);
    }
    await ask('delete', '--user=x/k');
    await page.context().close();
  },

  async 'access: the page works behind a TLS proxy'() {
    for (const [i, address] of proxied.entries()) {
      const page = await open(address + '#/keys?key=app/color');
      await shows(value(page), 'version ' + i);
      await page.getByRole('switch').click();
      await button(page, 'Edit').click();
      await page.getByLabel('New value').fill('version ' + (i + 1));
      await button(page, 'Review changes').click();
      await write(page);
      await shows(value(page), 'version ' + (i + 1));
      await page.context().close();
    }
  },

  async 'access: another site can neither read nor write'() {
    const context = await browser.newContext();
    const page = await context.newPage();
    const attempts = (api) => page.evaluate(async (api) => {
      const body = JSON.stringify({ key: btoa('by-page') });
      await fetch(api + '/v3/kv/put', { method: 'POST', mode: 'no-cors', body });
      const read = fetch(api + '/debug/vars').then((r) => r.ok, () => false);
      const socket = new WebSocket(api.replace('http', 'ws') + '/v3/kv/range');
      const opened = new Promise((tell) => { socket.onopen = () => tell(true); socket.onerror = () => tell(false); });
      return [await read, await opened];
    }, api);
    const written = async () => (await context.request.post(plain + '/v3/kv/range',
      { data: { key: btoa('by-page') } }).then((r) => r.json())).count === '1';
    await page.goto(otherSite);
    same([await attempts(plain), await written()], [[false, false], false]);
    // As after DNS rebinding: the member under a name that it does not know.
    await page.goto(plain.replace('127.0.0.1', 'rebound.localhost') + '/ui/');
    await page.getByText('is not in --cors').first().waitFor();
    await page.goto(plain + '/version');
    same([await attempts(plain), await written()], [[true, true], true]);
    await context.close();
  },

  async 'the cluster view shows alarms without writing to the Raft log'() {
    const page = await open(members.m0);
    const calls = [];
    page.on('request', (r) => calls.push(r.url()));
    await page.route('**/activity', (route) => route.fulfill({ json: {} }));
    await page.route('**/maintenance/status', (route) => route.fulfill({
      json: { header: { member_id: '1' }, leader: '1', errors: ['memberID:1  alarm:NOSPACE'] } }));
    await logIn(page, root);
    await page.getByText('NOSPACE alarm').waitFor();
    same(calls.filter((url) => url.includes('maintenance/alarm')), []);
    await page.context().close();
  },

  async 'the cluster view shows versions, certificates and a plain revision'() {
    const page = await open(members.m0);
    await logIn(page, root);
    const row = (name) => page.getByRole('row').filter({ hasText: name });
    for (const name of Object.keys(members)) {
      await row(name).getByRole('cell', { name: /^\d+\.\d+\.\d+(-dev)?$/ }).waitFor();
      await row(name).getByRole('button').click();
      await page.getByRole('region', { name: 'Details of ' + name }).locator('time.bad').waitFor();
    }
    await page.getByText("m2's TLS certificate for clients expires").waitFor();
    // An older member sends no details.
    await page.route('**/activity', (route) => route.fulfill({ json: {} }));
    await row('m2').getByRole('cell', { name: '-', exact: true }).first().waitFor();
    await page.route('**/maintenance/status', (route) => route.fulfill({
      json: { header: { member_id: '1', revision: '1234567' }, leader: '1' } }));
    await page.getByText('1234567', { exact: true }).waitFor();
    await page.context().close();
  },

  async 'a late response is no quorum loss'() {
    const page = await open(members.m0);
    await logIn(page, root);
    await page.locator('[data-test=verdict]').waitFor();
    await page.route('**/member/list', () => {}); // never answered
    const judged = page.waitForResponse((r) => /"seconds":1,/.test(r.request().postData() ?? ''));
    await shows(page.getByRole('alert'), 'No response from member m0');
    await (await judged).finished();
    await page.waitForTimeout(200);
    same((await page.locator('body').innerText()).match(/no quorum|Quorum lost|Restart the/i), null);
    await page.context().close();
  },

  async 'the first screen has the verdict, members and events, whatever their names'() {
    const page = await open(members.m0, { viewport: { width: 1280, height: 720 } });
    const name = '<img src=x onerror=alert(1)>';
    await page.route(/activity|member\/list/, async (route) => {
      const response = await route.fetch();
      // In JSON, a bare word m1 occurs only as the name.
      await route.fulfill({ response, body: (await response.text()).replace(/\bm1\b/g, name) });
    });
    await logIn(page, root);
    await button(page, name).first().waitFor();
    await shows(page.locator('.events li'), name);
    await shows(page.locator('.events'), 'was elected leader');
    for (const part of ['[data-test=verdict]', '.members', '.events li']) {
      const { y, height } = await page.locator(part).first().boundingBox();
      check(y + height <= 720, part + ' is below the first screen');
    }
    same(await page.locator('main img').count(), 0);
    await page.unrouteAll({ behavior: 'ignoreErrors' });
    await page.context().close();
  },

  async 'charts share a range and a cursor, and mark events'() {
    const page = await open(members.m0);
    const now = Date.now();
    const times = Array.from({ length: 360 }, (_, i) => String(now - (359 - i) * 10_000));
    await page.route('**/activity', (route) => route.fulfill({ json: {
      unix_ms: times, series: ['puts', 'ranges'].map((name) => ({ name, values: times.map(() => 5) })),
      timeline: [{ unix_ms: String(now - 150_000), text: 'the <b>incident</b>', members: ['1'] }] } }));
    await logIn(page, root);
    const middleOfFirstChart = () => page.locator('.u-over').first().hover();
    await middleOfFirstChart();
    await page.locator('.plot figcaption time').nth(1).waitFor();
    same(await page.getByRole('tooltip').count(), 0);
    await button(page, '5 min').click();
    await middleOfFirstChart();
    await shows(page.getByRole('tooltip'), 'the <b>incident</b>');
    await page.context().close();
  },

  async 'each view opens'() {
    const page = await open(members.m0);
    await logIn(page, root);
    await heading(page, 'Cluster');
    for (const name of Object.keys(members)) await page.getByRole('cell', { name }).first().waitFor();
    await shows(page.getByRole('figure').filter({ hasText: 'Memory' }), /m0 [\d.]+ MB.*m1 [\d.]+ MB.*m2 [\d.]+ MB/);
    await page.getByRole('group', { name: 'Metrics for' }).getByRole('button', { name: 'm2' }).click();
    await shows(page.getByRole('figure'), 'on disk');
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
    await page.getByText('Allowed by role').waitFor();
    if (await page.getByRole('link', { name: 'Storage', exact: true }).count()) {
      await view(page, 'Storage');
      await page.getByRole('link', { name: /^app\// }).first().click();
      await page.getByRole('link', { name: /color/ }).first().waitFor();
    }
    await view(page, 'Changes');
    await shows(page.getByRole('region', { name: 'Watch events' }).getByRole('status'), 'live');
    await ask('put', 'app/new', '1');
    await page.getByRole('link', { name: 'app/new' }).waitFor();
    await shows(page.locator('.changes li'), /revision \d+.*by root from 127/);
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
      await page.getByRole('button', { name: 'Review changes' }).click();
      await shows(page.locator('.difference ins'), text);
    };
    await edit('red');
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await shows(value(page), 'red');
    await page.getByRole('button', { name: 'Restore…' }).first().click();
    await shows(page.locator('.difference ins'), 'blue');
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await shows(value(page), 'blue');
    await edit('green');
    await ask('put', 'app/color', 'gold');
    await page.getByRole('button', { name: 'Save', exact: true }).click();
    await page.getByText('another client modified this key').waitFor();
    await shows(page.locator('.difference del'), 'gold');
    await answering(page, true, () => button(page, 'Cancel').click());
    await shows(value(page), 'gold');
    await page.context().close();
  },

  async 'a key that is put back follows its lease'() {
    const page = await openForChanges();
    const putBack = async (key, says) => {
      await openKey(page, key);
      await button(page, 'Restore…').first().click();
      await shows(page.locator('[data-test=lease]'), says);
    };
    const [lives, ends] = [await ask('grant'), await ask('grant')];
    await ask('put', 'services/a', 'here', lives);
    await ask('delete', 'services/a');
    await putBack('services/a', `lease ${lives.padStart(16, '0')}, and will be reattached`);
    await write(page);
    same(await ask('get', 'services/a'), ['here', lives]);

    for (const key of ['services/b', 'services/c', 'leaders/' + ends]) await ask('put', key, 'gone', ends);
    await ask('revoke', ends);
    await ask('put', 'services/c', 'other', lives);
    await putBack('services/b', 'expired or was revoked');
    check(await button(page, 'Save').isDisabled(), 'a key outlives its lease unasked');
    await page.getByLabel('Save without a lease').check();
    await write(page);
    same(await ask('get', 'services/b'), ['gone', '0']);

    const refused = async () => {
      check(await button(page, 'Save').isDisabled(), 'it can be written');
      check(await page.getByLabel('Save without a lease').count() === 0, 'it can be forced');
    };
    await putBack('services/c', 'This version cannot be restored');
    await refused();
    await putBack('leaders/' + ends, 'could block');
    await refused();
    await putBack(await ask('lock', 'deploy'), 'A lock key cannot be restored'); // its lease is alive
    await refused();
    await button(page, 'Cancel').click();
    await button(page, 'Create…').click();
    await button(page, 'Review changes').click();
    await shows(page.locator('[data-test=lease]'), 'A lock key cannot be restored');
    await refused();

    // A lease that expires during an edit deletes the key.
    await openKey(page, 'services/a');
    await button(page, 'Edit').click();
    await page.getByLabel('New value').fill('moved');
    await button(page, 'Review changes').click();
    await ask('revoke', lives);
    await button(page, 'Save').click();
    await shows(page.locator('[data-test=lease]'), 'expired or was revoked');
    check(await button(page, 'Save').isDisabled(), 'an edit outlives its lease unasked');
    await answering(page, true, () => button(page, 'Cancel').click());

    await ask('put', '/registry/configmaps/default/a', '1');
    await ask('delete', '/registry/configmaps/default/a');
    await openKey(page, '/registry/configmaps/default/a');
    await button(page, 'Restore…').click();
    await shows(page.locator('.edit .command'), /restore --to-revision \d+ -- \/registry\/configmaps\/default\/a/);
    same(await button(page, 'Save').count(), 0);
    await page.context().close();
  },

  async 'an edit keeps line ends and white space'() {
    const page = await openForChanges();
    const cases = [ // stored value, text to replace in the editor, replacement, new stored value
      ['[a]\r\nx=1\r\n', 'x=1\n', 'x=12\ny=2\n', '[a]\r\nx=12\r\ny=2\r\n'],
      ['a\r\nb\nc\rd\r\ne', /^a\n(b\n)c/, '$1C\nnew', 'b\nC\rnew\rd\r\ne'],
      ['a\rb\n\nc', 'b\n', '', 'a\r\rc'],
      ['{"a":[1,2],"id":12345678901234567890}', '2', '3', '{"a":[1,3],"id":12345678901234567890}'],
      ['{"a": 7, "b": "x, y"}\n', '7,', '8,', '{"a": 8, "b": "x, y"}\n'],
      ['{"a":7,"b":1}', '7,', '7,,', '{"a":7,,"b":1}', 'broken'],
    ];
    for (const [i, [before, what, by, after, broken]] of cases.entries()) {
      await ask('put', 'texts/' + i, before);
      await openKey(page, 'texts/' + i);
      await button(page, 'Edit').click();
      const editor = page.getByLabel('New value');
      await editor.fill((await editor.inputValue()).replace(what, by));
      await button(page, 'Review changes').click();
      await page.locator('.difference').waitFor();
      same(await page.getByText('Invalid JSON').count(), broken ? 1 : 0);
      await write(page);
      same(await ask('get', 'texts/' + i), [after, '0']);
    }
    await page.context().close();
  },

  async 'a link leads behind many siblings'() {
    const page = await open(members.m0 + '#/keys?in=many/odd/');
    await logIn(page, root);
    const inSight = (name) => page.waitForFunction((text) => {
      const line = [...document.querySelectorAll('[role=treeitem]')].find((l) => l.textContent === text);
      const at = line?.getBoundingClientRect();
      return at && document.elementFromPoint(at.x + 50, at.y + at.height / 2) === line;
    }, name);
    await inSight('inner');
    await openKey(page, 'many/flat0555');
    await inSight('flat0555');
    const more = page.getByRole('treeitem', { name: 'Show more' });
    for (const reached of ['flat0399', 'flat0599']) {
      await more.click();
      await page.getByRole('treeitem', { name: reached }).waitFor();
    }
    same(await page.getByRole('treeitem', { name: 'flat0555' }).count(), 1);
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
    await page.getByRole('button', { name: 'Reveal secret' }).click();
    await shows(value(page), 'hunter2');
    await page.context().close();
  },

  async 'access: the command line serves the same page, to one browser'() {
    const page = await open(local);
    await heading(page, 'Cluster');
    await view(page, 'Keys');
    await page.getByRole('treeitem', { name: 'app/' }).waitFor();
    await go(page, '#/keys?key=/registry/deployments/default/web');
    await shows(value(page), 'kind: Deployment');
    page.on('response', (r) => { if ([400, 404].includes(r.status())) wrong.push(`${r.status()} for ${r.url()}`); });
    await page.reload();
    await page.getByRole('region', { name: 'History' }).getByText('created').waitFor();
    await page.getByLabel('Search for keys').fill('app/c');
    await button(page, 'Search').click();
    await page.getByRole('link', { name: 'app/color' }).first().waitFor();
    for (const [name, text] of [['Storage', 'app/'], ['Leases and locks', 'worker'], ['Users', 'alice'], ['Changes', 'live']]) {
      await view(page, name);
      await shows(page.locator('main'), text);
    }
    for (const address of [local, page.url()]) {
      const second = await open(address);
      await second.getByText('in use by another browser').waitFor();
      await second.context().close();
    }
    await page.context().close();
    const other = await open(certified); // its member requires a client certificate
    await shows(other.locator('[data-test=leader]'), 'm0');
    await shows(other.locator('.user'), 'visitor');
    await other.context().close();
  },

  async 'a table sorts by a header'() {
    const page = await openForChanges();
    const table = page.getByRole('region', { name: 'Members' }).getByRole('table');
    for (const [order, first] of [['ascending', 'm0'], ['descending', 'm2']]) {
      await table.getByRole('button', { name: 'Member' }).click();
      await shows(table.locator(`[aria-sort=${order}]`), 'Member');
      await shows(table.locator('tbody tr').first(), first);
    }
    await table.getByRole('button', { name: 'Member' }).click();
    await table.locator('[aria-sort]').waitFor({ state: 'detached' });
    await page.context().close();
  },

  async 'a leader is killed while one looks'() {
    const page = await open(members.m0, { viewport: { width: 390, height: 800 }, colorScheme: 'dark' });
    await logIn(page, root);
    const leader = page.locator('[data-test=leader]');
    await leader.filter({ hasText: /^m\d$/ }).waitFor();
    const first = await leader.textContent();
    let watching = page;
    if (first === 'm0') { // use another member, and keep this tab open to see the banner
      watching = await open(members.m1);
      await logIn(watching, root);
      await shows(watching.locator('[data-test=leader]'), first);
    }
    await ask('kill', first);
    await watching.locator('[data-test=leader]').filter({ hasText: /^m\d$/ }).filter({ hasNotText: first }).waitFor();
    check(await watching.getByRole('heading', { name: 'Log in' }).count() === 0, 'the page has logged out');
    await shows(watching.locator('.events .problem'), new RegExp(`elected leader .*: ${first} (exited|was silent)`));
    await shows(watching.locator('.timeline'), 'No events from ' + first);
    if (watching !== page) await page.getByText('No response from').waitFor();
    await ask('start', first);
    await page.getByText('No response from').waitFor({ state: 'detached' });
    await shows(page.locator('[data-test=leader]'), /^m\d$/);
    for (const context of browser.contexts()) await context.close();
  },

  async 'without a majority each view shows what the member knows'() {
    const page = await openForChanges();
    const limited = await open(members.m0);
    await logIn(limited, alice);
    await heading(limited, 'Cluster');
    for (const name of ['m1', 'm2']) await ask('pause', name);
    await looksWithoutMajority(page); // it was open before
    await page.getByRole('alert').getByRole('link', { name: 'm1' }).waitFor();
    await keepsVerdictAfterFailedCall(page);
    const byCommand = await open(m0Last); // it must skip the hung members
    await looksWithoutMajority(byCommand);
    await byCommand.context().close();

    for (const name of ['m1', 'm2']) await ask('kill', name);
    await page.reload();
    await looksWithoutMajority(page);
    await page.getByRole('alert').getByText(/m1 and m2 are (unreachable|down)/).waitFor();
    await view(limited, 'Keys');
    await limited.getByRole('treeitem', { name: 'color' }).waitFor();
    await button(limited, 'Log out').click();
    await limited.getByText('Logging in requires quorum').waitFor();

    await view(page, 'Users');
    await ask('start', 'm1');
    await page.getByRole('cell', { name: 'alice' }).waitFor();
    await page.getByRole('alert').waitFor({ state: 'detached' });
    await ask('pause', 'm0');
    await page.getByText('No response from member m0').waitFor();
    await ask('resume', 'm0');
    await page.getByText('No response from').waitFor({ state: 'detached' });
    for (const context of browser.contexts()) await context.close();
  },
};

await run(steps);
