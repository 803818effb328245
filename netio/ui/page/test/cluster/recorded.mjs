// Steps for incidents that take minutes. A real response gets the samples and events of one.
import assert from 'node:assert/strict';
import { activityAt, ask, button, chart, events, open, shows, table } from './page.mjs';

/** The time of the serving member's last sample: today, 15:00:00 UTC. */
const now = new Date().setUTCHours(15, 0, 0, 0);

/** Ages in seconds, from oldest to newest, 10 s apart. */
const ages = (oldest, newest = 0) =>
  Array.from({ length: (oldest - newest) / 10 + 1 }, (_, i) => oldest - 10 * i);

/** Gives a member samples of these ages. values has a function of the age for some series. */
function sample(recorded, sampleAges, values = {}) {
  recorded.unix_ms = sampleAges.map((age) => String(now - 1000 * age));
  for (const s of recorded.series) {
    s.values = sampleAges.map(values[s.name] ?? (() => (s.name.endsWith('_ms') ? 'NaN' : 0)));
  }
}

/** An event of the member with an ID. A text that begins with ! is a problem. */
const event = (id, age, text) => ({ unix_ms: String(now - 1000 * age), members: [id],
  text: text.replace(/^!/, ''), problem: text.startsWith('!') });

/** Opens m0's page on an idle hour, which change gets as the response and the members' parts. */
async function openWith(change, { hash = '', width, rename = (json) => json } = {}) {
  const url = await ask('url', 'm0');
  let response;
  do response = await activityAt(url); while (response.others?.length !== 2);
  const parts = Object.fromEntries(response.members.map((m) => (
    [m.name, response.others.find((o) => o.member === m.id) ?? response])));
  for (const part of Object.values(parts)) sample(part, ages(3590));
  response.timeline = [];
  change(response, parts, response.members[0].id);
  const page = await open(url + hash, { width, async prepare(p) {
    await p.route('**/activity', (route) =>
      route.fulfill({ body: rename(JSON.stringify(response)) }));
    const list = await (await p.request.post(new URL('../v3/cluster/member/list', url).href)).text();
    await p.route('**/member/list', (route) => route.fulfill({ body: rename(list) }));
  } });
  await page.getByRole('figure').first().waitFor();
  return page;
}

/** Moves the cursor to an age with the keyboard. Returns the caption's time and the legend. */
async function readAt(figure, age) {
  const slider = figure.getByRole('slider');
  await slider.press('End');
  for (let i = 0; i < Math.floor(age / 60); i++) await slider.press('PageDown');
  for (let i = 0; i < age % 60 / 10; i++) await slider.press('ArrowLeft');
  await figure.locator(`[aria-valuenow="${now / 1000 - age}"]`).waitFor();
  return [await figure.locator('time').innerText(), ...await legend(figure)].map((s) => s.trim());
}

const legend = (figure) => figure.locator('.legend li').allInnerTexts();

/** Waits until the nth line's color is in the upper half of a chart. */
async function drawsPeak(figure, n) {
  await figure.page().waitForFunction(([canvas, line]) => {
    const color = getComputedStyle(canvas).getPropertyValue('--line-' + line).trim();
    const rgb = [1, 3, 5].map((i) => parseInt(color.slice(i, i + 2), 16));
    const { data } = canvas.getContext('2d').getImageData(0, 0, canvas.width, canvas.height / 3);
    return data.some((_, i) =>
      i % 4 === 0 && data[i + 3] > 200 && rgb.every((c, j) => Math.abs(data[i + j] - c) < 8));
  }, [await figure.locator('canvas').elementHandle(), n]);
}

export const recorded = {
  async 'a spike survives the gap of another member'() {
    const page = await openWith((_, { m0, m1 }) => {
      sample(m0, [...ages(3590, 150), ...ages(100)]);
      sample(m1, ages(603, 3), { puts: (age) => (age > 110 && age < 140 ? 250 : 0) });
    });
    const writes = chart(page, 'Writes/s');
    await drawsPeak(writes, 2);
    assert.deepEqual((await readAt(writes, 130)).slice(1), ['m0 -', 'm1 250', 'm2 0']);
  },

  async 'a rate has the interval that it is averaged over'() {
    const page = await openWith((_, { m0 }) =>
      sample(m0, ages(3590), { puts: (age) => (age === 60 ? 90 : 0) }));
    assert.deepEqual(await readAt(chart(page, 'Writes/s'), 60),
      ['from 14:58:50 to 14:59:00', 'm0 90', 'm1 0', 'm2 0']);
    await shows(page.locator('.metrics .omitted'), 'averages over 10 s');
  },

  async 'a lone sample is drawn, and an old value is not current'() {
    const page = await openWith((_, { m0, m1 }) => {
      sample(m0, ages(3590), { write_p99_ms: (age) => (age === 300 ? 7 : 'NaN') });
      sample(m1, ages(3590, 120), { clients: () => 5 }); // its sampling hangs
    });
    const latency = chart(page, 'write latency');
    await drawsPeak(latency, 1);
    assert.deepEqual(await legend(latency), ['m0 -', 'm1 -', 'm2 -']);
    assert.deepEqual(await legend(chart(page, 'Clients')), ['m0 0', 'm1 -', 'm2 0']);
    assert.equal((await readAt(latency, 300))[1], 'm0 7.0 ms');
  },

  async 'figures have the names, values and formats of top'() {
    const numbers = {
      m0: { puts: 0, deletes: 200, memory_bytes: 12_345_678, data_bytes: 971, write_p99_ms: 2 },
      m1: { puts: 1234.5, deletes: 1, memory_bytes: 9_960_000, data_bytes: 5100, sync_p99_ms: 1700 },
      m2: { puts: 0.3, deletes: 0.1, memory_bytes: 999_700, data_bytes: 7, processors: 1.234 },
    };
    const common = { ranges: 41_000, resident_bytes: 41_500_000, disk_free_bytes: 72e9, clients: 3,
      watchers: 1500, processors: 0 };
    const page = await openWith((response, parts) => {
      for (const [name, part] of Object.entries(parts)) {
        numbers[name] = { ...common, ...numbers[name] };
        sample(part, ages(60), Object.fromEntries(
          Object.entries(numbers[name]).map(([series, n]) => [series, () => n])));
        // The leader has an entry in flight, and m2 lacks 5 that are committed.
        for (const m of part.members) m.match = { m0: '101', m1: '100', m2: '95' }[m.name];
      }
    });
    const rows = await table(page);
    assert.deepEqual(Object.values(rows).map((row) => row.Behind), ['0', '0', '5']);
    const titles = await page.locator('figcaption').allInnerTexts();
    for (const [i, [name, { Member, Role, Status, Version, Behind, ...row }]] of
      Object.entries(rows).entries()) {
      const top = await ask('top cells', name, JSON.stringify(numbers[name]));
      for (const [header, cell] of Object.entries(row)) {
        assert.equal(cell, top[header.toUpperCase()], header);
      }
      for (const [n, title] of titles.entries()) {
        assert.equal((await legend(page.getByRole('figure').nth(n)))[i],
          `${name} ${top[title.replace(/ \(.*/, '').toUpperCase()]}`, title);
      }
    }
    assert.equal(rows.m0['Writes/s'], '200');
    assert.equal(await page.locator('[data-test=data] dd').innerText(), '971 B');
  },

  async 'the short list of events keeps the cause, and marks what it omits'() {
    let timeline;
    const page = await openWith((response, _, id) => {
      const consequences = ages(100, 10).map((age) =>
        event(id, age, (age > 50 ? '!became unhealthy ' : 'reconnected ') + age));
      timeline = [event(id, 3000, '!an earlier incident'), event(id, 2990, 'its end'),
        event(id, 700, '!lost the connection: no response'), ...consequences];
      response.timeline = timeline;
    });
    const texts = async () => (await events(page)).map((e) => e.text);
    const all = timeline.map((e) => e.text).toReversed();
    assert.deepEqual(await texts(), [...all.slice(0, 4), ...all.slice(7, 11)]);
    assert.equal(all[10], 'lost the connection: no response');
    await shows(page.locator('.events li').nth(4), '3 events omitted here');
    await shows(page.locator('.timeline .omitted'), 'Showing 8 of 13 events');
    await button(page, 'Show all').click();
    await shows(page.locator('.events'), 'an earlier incident');
    assert.deepEqual(await texts(), all);
  },

  async 'a failed call leaves no figure as current'() {
    const page = await openWith(() => {});
    await page.route('**/activity', (route) =>
      route.fulfill({ status: 429, json: { message: 'etcdserver: too many requests' } }));
    await shows(page.getByRole('alert'), 'too many requests');
    assert.equal((await table(page)).m0.Memory, '-');
    assert.equal(await page.getByRole('figure').count(), 0);
  },

  async 'the state of the view survives Back and a reload'() {
    const page = await openWith(() => {});
    await button(page, '5 min').click();
    await button(page.locator('.metrics'), 'm1').click();
    await page.locator('.members').getByRole('button', { name: 'm2' }).click();
    await page.getByRole('link', { name: 'Storage' }).click();
    await page.getByRole('heading', { name: 'Storage', exact: true }).waitFor();
    for (const action of ['goBack', 'reload']) {
      await page[action]();
      await chart(page, 'Disk usage').waitFor();
      await page.getByRole('region', { name: 'Details of m2' }).waitFor();
      assert.deepEqual(await page.locator('[aria-pressed=true]').allInnerTexts(), ['m1', '5 min']);
    }
  },

  async 'a phone shows all figures, a time axis, and events beside the legend'() {
    const long = 'detcd-1.detcd-headless.'.replaceAll(/\W/g, '_').repeat(4);
    const page = await openWith((response, _, id) => {
      response.timeline = ages(70)
        .map((n) => event(id, 60, '!see docs/corruption.md#no-majority ' + n));
      response.verdict.problems =
        [{ text: 'Member m1 is slow.', advice: 'See docs/monitoring.md.' }];
    }, { hash: '#/cluster?minutes=5', width: 390, rename: (json) => json.replace(/\bm1\b/g, long) });
    await button(page, long).first().waitFor();
    const figure = chart(page, 'Writes/s');
    await page.evaluate(() => {
      window.labels = new Set();
      const { fillText } = CanvasRenderingContext2D.prototype;
      CanvasRenderingContext2D.prototype.fillText = function (text, ...rest) {
        window.labels.add(text);
        fillText.call(this, text, ...rest);
      };
    });
    await readAt(figure, 60);
    await page.waitForFunction(() => ['14:56', '14:57', '14:58'].every((t) => window.labels.has(t)));
    await shows(page.getByRole('tooltip'), /14:59:00.*Showing 5 of 8 events/);
    const [legendBox, tooltipBox] =
      [await figure.locator('.legend').boundingBox(), await page.getByRole('tooltip').boundingBox()];
    assert.ok(tooltipBox.y >= legendBox.y + legendBox.height - 1, 'the tooltip covers the legend');
    assert.deepEqual(await page.locator('html, .members .scroll').evaluateAll((all) =>
      all.map((e) => e.scrollWidth - e.clientWidth)), [0, 0]);
    assert.match(await page.locator('.members tbody tr').first().innerText(),
      /Writes\/s\s+0\s+Reads\/s[^]*Behind/);
    assert.deepEqual([...new Set(await page.locator('a.manual').evaluateAll((all) =>
      all.map((a) => a.href.replace(/.*\/docs\//, ''))))],
    ['monitoring.md', 'corruption.md#no-majority']);
  },
};
