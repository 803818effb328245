// Steps in which real members go through an incident.
import assert from 'node:assert/strict';
import {
  activityAt, api, ask, button, chart, events, eventually, open, shows, table,
} from './page.mjs';

const verdict = (page) => page.locator('[data-test=verdict]');
const list = (page) => page.locator('.events');
const allEvents = '#/cluster?events=all';

/** Waits until no member is down or unhealthy. The steps' leader changes may need attention. */
async function showsAllUp(page, leader = /^m/) {
  await shows(verdict(page), /^(Healthy|Needs attention)/);
  await shows(page.locator('[data-test=leader]'), leader);
}

/** Waits until the page has a current value of memory for each of the members. */
async function showsMetrics(page, ...names) {
  for (const name of names) {
    await shows(chart(page, 'Memory').locator('.legend li'), new RegExp(`^${name} [\\d.]+ MB$`));
  }
}

/** The newest election has these members on the page, and in `detcdctl events`. */
const checkElection = (page, through, members) => eventually(async () => {
  const shown = (await events(page)).find((e) => e.text.includes('was elected'));
  const printed = JSON.parse(await ask('detcdctl', through, 'events', '-w=json')).events
    .findLast((e) => e.kind === 'leader');
  assert.deepEqual([shown.members, printed.members, printed.text],
    [members.join(', '), members, shown.text]);
});

export const live = {
  async 'a learner has a working page, and its removal is no problem'() {
    const name = await ask('add learner', 'm0');
    const url = await ask('url', name);
    const learner = await open(url);
    await showsAllUp(learner);
    await showsMetrics(learner, 'm0', 'm1', 'm2', name);
    const { members } = await activityAt(url);
    const role = (m) => (m.leader ? 'leader' : m.learner ? 'learner' : 'follower');
    assert.deepEqual(Object.entries(await table(learner)).map(([n, row]) => [n, row.Role]).sort(),
      members.map((m) => [m.name, role(m)]).sort());
    assert.equal(await learner.locator('[data-test=leader]').innerText(),
      members.find((m) => m.leader).name);
    await learner.close();

    const page = await open(await ask('url', 'm0') + allEvents);
    await showsAllUp(page);
    await ask('remove', name);
    await shows(list(page), name + ' was removed');
    await button(page, name).first().waitFor({ state: 'detached' });
    const id = BigInt(members.find((m) => m.learner).id).toString(16);
    const shown = await events(page);
    const printed = await ask('detcdctl', 'm0', 'events');
    assert.ok(!JSON.stringify(shown).includes(id) && !printed.includes(id), printed);
    assert.match(printed, new RegExp(name + ' was removed'));
    const removed = shown.find((e) => e.text.endsWith('was removed'));
    assert.deepEqual(shown.filter((e) => e.problem && e.text.includes(name) &&
      Date.parse(e.time) >= Date.parse(removed.time) - 1000), []);
  },

  async 'a restarted leader has not seen the election, and has one verdict'() {
    await ask('lead', 'm1');
    const page = await open(await ask('url', 'm0') + allEvents);
    await showsAllUp(page, 'm1');
    await page.evaluate(() => {
      window.contradictions = [];
      new MutationObserver(() => {
        const said = document.querySelector('[data-test=verdict]')?.innerText ?? '';
        const row = document.querySelector('.members tbody tr:nth-child(2)').innerText;
        if (/m1 is (unreachable|down)/.test(said) && /\shealthy/.test(row) ||
          said.startsWith('Healthy') && /unreachable|unhealthy/.test(row)) {
          window.contradictions.push(said + row);
        }
      }).observe(document.body, { subtree: true, childList: true, characterData: true });
    });
    await ask('kill', 'm1');
    await shows(verdict(page), 'Degraded: m1');
    await shows(list(page), /elected .*: m1 (exited|was silent)/);
    await ask('start', 'm1');
    await showsAllUp(page);
    await eventually(async () => {
      const shown = await events(page);
      const elected = shown.findIndex((e) => /: m1 (exited|was silent)/.test(e.text));
      assert.ok(shown.slice(0, elected).some((e) => e.members === 'm1' && e.text === 'started'));
      assert.equal(shown[elected].members, 'm0, m2');
      assert.match(await ask('detcdctl', 'm1', 'events'), /m0,m2 +! .*: m1 (exited|was silent)/);
    });
    assert.deepEqual(await page.evaluate(() => window.contradictions), []);
  },

  async 'NOSPACE names the quota, after a restart and beside a larger one'() {
    const cause = 'the data has reached the quota of 2.0 MB';
    await ask('fill', 'm2');
    await ask('kill', 'm2');
    await ask('start', 'm2');
    const restarted = await open(await ask('url', 'm2') + allEvents);
    await shows(verdict(restarted), 'NOSPACE alarm: ' + cause);
    await shows(list(restarted), 'when this member started: ' + cause);
    const top = await ask('detcdctl', 'm2', 'top');
    assert.ok(top.includes(cause), top);
    await restarted.close();

    await ask('kill', 'm0');
    await ask('start', 'm0', '--quota-backend-bytes=20000000');
    const page = await open(await ask('url', 'm0'));
    await shows(verdict(page), 'm2 reports: NOSPACE alarm: ' + cause);
    const tile = page.locator('[data-test=data]');
    await shows(tile, 'of 2.0 MB quota on m1, m2');
    assert.ok(top.includes(`  ${await tile.locator('dd').innerText()}  `), top);
  },

  async 'storage has the total of du, and says which keys it omits'() {
    await ask('fill', 'm1');
    const url = await ask('url', 'm1');
    const page = await open(url + '#/space');
    const { parts, largest } = await api(url, 'detcd/usage');
    const [, bytes, history, keys] =
      /(\S+ .?B) +(\S+ .?B) +(\d+) +\d+ +(in all|total)/.exec(await ask('detcdctl', 'm1', 'du'));
    await shows(page.locator('[data-test=total]'),
      `Total: ${bytes}, of which ${history} history, in ${keys} keys`);
    await shows(page.locator('.omitted'), `Showing ${largest.length} of ${keys} keys`);
    await shows(page.locator('.omitted'), `Showing 15 of ${parts.length} prefixes`);
    await button(page, 'Show more').click();
    await page.reload();
    await page.getByRole('table').first().locator('tbody tr').nth(parts.length - 1).waitFor();
  },
};

export const skewed = {
  async 'skewed clocks move no event and no line'() {
    const url = await ask('url', 'm0');
    const page = await open(url + allEvents,
      { prepare: (p) => p.clock.setSystemTime(Date.now() - 3 * 86_400_000) });
    await shows(verdict(page), /Clock skew: m2 is (1h0m|59m)\d+s ahead of m[01]/);
    await showsMetrics(page, 'm0', 'm1', 'm2');
    const { members } = await activityAt(url);
    await ask('lead', members.find((m) => !m.leader).name);
    await shows(list(page), 'as a client requested');
    await checkElection(page, 'm0', ['m0', 'm1', 'm2']);
    const times = (await events(page)).map((e) => Date.parse(e.time));
    assert.ok(times.every((t) => Math.abs(t - Date.now()) < 30 * 60_000), `${times}`);
    // By the browser's clock, no event is of today.
    assert.match(await list(page).locator('time').first().innerText(), /^\d{4}-\d\d-\d\d \d\d:/);
  },
};

export const mixed = {
  async 'the page works with members of the previous release'() {
    const url = await ask('url', 'm0');
    const pages = [await open(url + allEvents), await open(await ask('detcdctl ui', 'm1'))];
    for (const leader of ['m2', 'm1']) await ask('lead', leader);
    for (const page of pages) {
      await showsAllUp(page, 'm1');
      await showsMetrics(page, 'm0', 'm1', 'm2');
      await checkElection(page, 'm1', ['m0', 'm1', 'm2']);
      await eventually(async () => {
        const { details, others } = await activityAt(url);
        const rows = Object.values(await table(page));
        assert.deepEqual(rows.map((row) => row.Version).sort(),
          [details, ...others.map((o) => o.details)].map((d) => d.version).sort());
        assert.deepEqual(rows.filter((row) => row.Memory === '-' || row.Behind === '-'), []);
      });
    }
    const name = await ask('add learner', 'm0');
    await showsAllUp(pages[0]);
    await showsMetrics(pages[0], name);
    await ask('remove', name);
    await shows(pages[0].locator('.events li').filter({ hasText: name + ' was removed' }),
      'm0, m1, m2');
  },
};
