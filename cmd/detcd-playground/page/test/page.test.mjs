// Tests the built page in a browser, and compares it with the native program. With PICTURES=FOLDER
// it also saves screenshots there.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, afterEach, before, describe, test } from 'node:test';
import { built, executablePath, root, start } from './browser.mjs';

const read = (name) => JSON.parse(readFileSync(join(built, name + '.json')));
const natively = (...args) =>
  JSON.parse(execFileSync(join(root, 'bin', 'detcd-playground'), ['replay', '-json', ...args], { maxBuffer: 1 << 28 }));
const sentences = (reel) => reel.events.filter((e) => e.kind === 'say').map((e) => e.text);

/** Counts the points of the picture's lines that lie well within a member or a client. */
function hiddenPoints() {
  const boxes = [...document.querySelectorAll('.member .card, .client rect')].map((e) => e.getBoundingClientRect());
  const hidden = ({ x, y }) => boxes.some((b) => x > b.left + 8 && x < b.right - 8 && y > b.top + 8 && y < b.bottom - 8);
  return [...document.querySelectorAll('.link polyline')].flatMap((line) => Array.from({ length: 50 }, (_, i) =>
    line.getPointAtLength(line.getTotalLength() * i / 50).matrixTransform(line.getScreenCTM()))).filter(hidden).length;
}

describe('the playground', { skip: !executablePath && 'Chromium is missing' }, () => {
  let site, page;
  const wrong = [];

  async function newPage(options) {
    const opened = await site.browser.newPage({ viewport: { width: 1280, height: 760 }, ...options });
    opened.setDefaultTimeout(90_000);
    opened.on('pageerror', (e) => wrong.push(e.stack));
    opened.on('request', (r) => r.url().startsWith(site.address) || wrong.push('a request to ' + r.url()));
    return opened;
  }

  const button = (name) => page.getByRole('button', { name, exact: true });
  const see = (selector, hasText) => page.locator(selector, { hasText }).first().waitFor({ state: 'attached' });
  const picture = (of, name) => process.env.PICTURES && of.screenshot({ path: join(process.env.PICTURES, `playground-${name}.png`) });

  /** Saves a picture in each color scheme, at a desktop's and a phone's width. */
  async function pictures(of, name) {
    if (!process.env.PICTURES) return;
    for (const [width, height] of [[390, 844], [1280, 760]]) {
      await of.setViewportSize({ width, height });
      for (const colorScheme of ['dark', 'light']) {
        await of.emulateMedia({ colorScheme });
        const path = join(process.env.PICTURES, `${name}-${width}-${colorScheme}.png`);
        await of.screenshot({ path, fullPage: true, animations: 'disabled' });
      }
    }
  }

  /** Opens an address without loading the simulator again. */
  async function go(query, ready = '.member.leader') {
    await page.goto(`${site.address}#${new URLSearchParams(query)}&end`);
    await see(ready);
  }

  async function type(text, expected) {
    await page.getByLabel('Command').fill(text);
    await page.keyboard.press('Enter');
    await see('[role=log] :not(.input)', expected);
  }

  /** Returns a screen reader's announcements for a whole scene. */
  async function hear(begin, last) {
    await page.evaluate(() => { window.heard = []; });
    await begin();
    await page.waitForFunction((text) => window.heard.includes(text), last);
    return page.evaluate(() => window.heard);
  }

  before(async () => {
    site = await start();
    page = await newPage();
    await go({ scene: 'empty', t: 3 });
    for (let i = 0; i < 4; i++) await page.keyboard.press('+');
    await page.evaluate(() => {
      const live = document.querySelector('.sentence[aria-live]');
      new MutationObserver(() => window.heard?.push(live.textContent)).observe(live, { subtree: true, characterData: true, childList: true });
    });
  });
  afterEach(() => assert.deepEqual(wrong.splice(0), []));
  after(() => site.stop());

  for (const scene of read('scenes')) {
    test(`scene ${scene.name} plays to its end`, async () => {
      const said = sentences(natively('-to-end', `scene=${scene.name}`));
      const heard = await hear(() => page.getByLabel('Scene').selectOption(scene.name), said.at(-1));
      assert.deepEqual(heard.filter((text) => said.includes(text)), said);
      await see('.verdict.kept');
      if (!scene.protection) return;
      const { reel } = read(`recorded-${scene.name}`);
      await hear(() => button('Without safeguard').click(), sentences(reel).at(-1));
      await see('.note', 'Read-only recording');
      await see(reel.verdict.broken ? '.verdict.broken' : '.verdict.kept');
      assert.ok(await button('Repair all').isDisabled());
      await picture(page, `without-${scene.name}`);
      await hear(() => button('With safeguard').click(), said[0]);
    });
  }

  test('ten seeds with faults by hand have the same fingerprints natively', async () => {
    const faults = ['Power failure', 'Cut link to m1', 'Pause process', 'Clock drift', 'Slow disk',
      'Full disk', 'WAL bit flip', 'Wipe disk', 'Kill process', 'Partition'];
    const all = new Set();
    for (const [i, fault] of faults.entries()) {
      const members = [1, 3, 5, 7][i % 4];
      await go({ scene: 'free', plan: `set Members ${members}\nset Seed ${i + 1}\n5s type you put seed ${i}`, t: 6 });
      await see('.now', '6.000');
      assert.equal(await page.locator('.member').count(), members);
      await page.getByRole('button', { name: /^m0,/ }).press('Enter');
      await button(fault).press('Enter');
      await page.getByLabel('Time').fill('10');
      await see('.now', '10.000');
      await button('Repair all').press('Enter');
      await page.getByLabel('Time').fill('15');
      await see('.now', '15.000');
      await button('Replay').press('Enter');
      await see('.fingerprint', /^[0-9a-f]{16}$/);
      const reel = natively((await page.getByLabel('Replay natively').inputValue()).split("'")[1]);
      assert.equal(await page.locator('.fingerprint').textContent(), reel.fingerprint);
      assert.equal(reel.events.filter((e) => e.kind === 'fault').length, 2);
      const m0 = reel.events.findLast((e) => e.kind === 'state' && e.who === 'm0').member;
      assert.match(await page.locator('.member').first().textContent(), new RegExp(`term ${m0.term}.*applied ${m0.applied}`));
      all.add(reel.fingerprint);
      if (members === 7) await picture(page, 'seven');
    }
    assert.equal(all.size, 10);
  });

  test('the console works, and its address shows the same again', async () => {
    for (let i = 0; i < 4; i++) await button('Slower').click(); // a run's duration is limited
    await go({ scene: 'empty' });
    await button('Console').click();
    await type('detcdctl put greeting "<b>hello"', 'OK');
    await type('watch greeting --rev=1', 'PUT');
    await page.keyboard.press('Control+c');
    await page.getByLabel('Endpoint').selectOption('m2');
    await type('endpoint status -w table', /ENDPOINT\s*m2/);
    await button('Pause').click();
    const shown = async () => [await page.getByRole('log').textContent(), await page.locator('.cluster').innerHTML()];
    const was = await shown(), moment = await page.locator('.now').textContent();
    assert.match(was[0], /<b>hello/);
    await picture(page, 'console');
    await page.waitForFunction((t) => Math.abs(new URLSearchParams(location.hash).get('t') - t) < 0.0006, parseFloat(moment));
    const address = page.url();
    await page.getByLabel('Time').fill('1');
    await see('[role=log]', 'Try:');
    await page.waitForFunction(() => location.hash.endsWith('t=1.000000&end'));
    await page.goto(address);
    await see('.now', moment);
    assert.deepEqual(await shown(), was);
  });

  test('a message shows its cause and its code', async () => {
    const { events } = natively('-to-end', 'scene=write');
    await go({ scene: 'write', t: (events.find((e) => e.kind === 'answer').at + 10_000) / 1e6 });
    await page.locator('.flight.answer').click();
    for (const cause of ['log matches up to entry', 'has synced entry', 'append entry', 'put colour=green']) await see('#panel li', cause);
    await page.locator('#panel li', { hasText: 'append entry' }).click();
    await see('#panel pre', 'func (m *Member) sendRaft');
    assert.match(await page.getByLabel('debugger').inputValue(), /detcd-sim debug -at=\d+ -address='#scene=write/);
    await picture(page, 'why');
    await page.keyboard.press(',');
    await page.keyboard.press('k');
    await button('Pause').waitFor();
  });

  test('an address that is wrong says so, and shows no run', async () => {
    for (const [fragment, error] of [
      ['scene=free&plan=set+Members+9', 'use 1 to 7'], ['scene=free&t=8x', 'damaged'],
      ['scene=fr', 'unknown scene'], ['scene=free&plan=4s+type+you+put+a+%2', 'damaged'],
    ]) {
      await page.goto(`${site.address}#${fragment}&end`);
      await see('[role=alert]', error);
      assert.equal(await page.locator('.cluster, .verdict, button').count(), 0);
    }
  });

  test('a link that is cut at any position is refused, and offers to start over', async () => {
    await go({ scene: 'free', plan: '4s type hand fault crash m0\n6s type you put balance 1000000 &end', t: 8 });
    await button('Replay').click();
    await see('.now', '8.000');
    const link = await page.getByLabel('URL').inputValue();
    for (let end = site.address.length + 1; end < link.length; end++) {
      const shown = await page.evaluate(async (cut) => {
        await new Promise((done) => {
          addEventListener('hashchange', () => setTimeout(done), { once: true });
          location.href = cut;
        });
        return document.body.innerText;
      }, link.slice(0, end));
      assert.match(shown, /^detcd\s+playground\s+This link is incomplete.*\s+Start over$/, link.slice(0, end));
    }
    const fresh = await newPage();
    await fresh.goto(link.slice(0, -9));
    await fresh.getByRole('alert').waitFor();
    await fresh.keyboard.press('k'); // playing would write a whole link into the address bar
    await fresh.evaluate(async () => {
      for (let frame = 0; frame < 60; frame++) await new Promise(requestAnimationFrame);
    });
    await pictures(fresh, 'cut');
    assert.equal(fresh.url(), link.slice(0, -9));
    await fresh.getByRole('link', { name: 'Start over' }).click();
    await fresh.locator('.member.leader').first().waitFor();
    await fresh.close();
    await page.goto(link);
    await button('Clients').click();
    await see('.now', '8.000');
  });

  test('the caption counts cut links toward quorum', async () => {
    const learner = 'member add m3 --learner --peer-urls=http://m3.simulated:2380';
    for (const [commands, t, ending] of [
      ['fault crash m0; fault isolate m1', 8, /Quorum is lost, so no write can commit\.$/],
      ['fault crash m0; fault cut m1 m2', 8.1, /Quorum is lost/],
      ['fault isolate m0', 4.01, /The leader has no quorum, so writes wait for an election\.$/],
      ['fault crash m0', 4.02, /There is no leader, so writes wait for an election\.$/],
      ['fault cut m0 m1', 4.03, /^Messages from m0 to m1 are dropped\.$/],
      [`${learner}; fault kill m2`, 6, /^The process of m2 is killed\.$/],
    ]) {
      await go({ scene: 'empty', plan: `4s type hand ${commands}`, t }, '.member');
      await see('.now', t.toFixed(3));
      assert.match(await page.locator('.sentence').textContent(), ending, commands);
    }
  });

  test('the console says that a command waits for input, and shows values as they are', async () => {
    const table = `┌${'─'.repeat(70)}┐\\n│ a │ b │\\n│ 1 │ 2 │\\n└${'─'.repeat(70)}┘\\n`;
    await go({ scene: 'empty', t: 4 });
    await button('Console').click();
    await page.getByLabel('Command').fill('put lone');
    await page.keyboard.press('Enter');
    await see('[role=status]', 'waits for input');
    await page.getByLabel('Command').fill('its value');
    await page.keyboard.press('Enter');
    await see('[role=log]', '< its value');
    await pictures(page, 'input');
    await button('Ctrl-D').click();
    await see('[role=log] .out', 'OK');
    await type('get lone', 'its value');
    assert.equal(await button('Ctrl-D').count(), 0);
    await type("put n $'a\\nb'", 'are not supported');
    await type(`printf '${table}' | put box; get box`, '│ 1 │ 2 │');
    assert.equal(await page.locator('[role=log] .table').count(), 0);
    await type('for i in $(seq 600); do echo $i; done', 'Earlier output is omitted');
  });

  test('the arrow keys choose an endpoint, and keep a half-typed command', async () => {
    await go({ scene: 'empty', t: 4 });
    await button('Console').click();
    const menu = page.getByLabel('Endpoint'), line = page.getByLabel('Command');
    await type('export ETCDCTL_ENDPOINTS=m1; echo chosen', 'chosen');
    assert.equal(await menu.inputValue(), 'm1');
    await menu.press('ArrowDown');
    await see('[role=log]', 'export ETCDCTL_ENDPOINTS=m2');
    assert.equal(await menu.inputValue(), 'm2');
    await line.fill('put half');
    for (const [key, want] of [['Down', /^put half$/], ['Up', /^export/], ['Down', /^put half$/]]) {
      await line.press(`Arrow${key}`);
      assert.match(await line.inputValue(), want);
    }
    await page.getByLabel('Time').fill('3');
    await see('.now', '3.000');
    assert.equal(await menu.inputValue(), '');
  });

  test('a lesson keeps its cluster, and can start over', async () => {
    await go({ scene: 'write', plan: '4s type hand fault kill m2', t: 9 });
    await see('.member.down');
    assert.ok(await page.getByLabel('Seed').isDisabled() && await page.getByLabel('Members').isDisabled());
    await pictures(page, 'lesson');
    await button('Start over').click();
    await button('Continue').waitFor();
    assert.equal(new URL(page.url()).hash, '#scene=write&end');
  });

  test('a run at its end takes no input until it is rewound', async () => {
    await go({ scene: 'empty', plan: 'set Members 1', t: 1000 });
    await see('.sentence', 'A run lasts 15 simulated minutes');
    await button('Console').click();
    assert.equal(await page.getByLabel('Command').count(), 0);
    assert.ok(await button('Repair all').isDisabled());
    await page.getByLabel('Time').fill('5');
    await type('put a b', 'OK');
  });

  test('Trace shows no event from after the displayed time', async () => {
    await go({ scene: 'free', t: 6 });
    await button('Trace').click();
    await page.locator('#panel li').first().click();
    await see('#panel h2', 'Caused by');
    await page.getByLabel('Time').fill('3');
    await see('#panel p', 'Select a message');
  });

  test('the opening heals without the simulator, also on a phone, and can be skipped for good', async () => {
    const phone = await newPage({ viewport: { width: 844, height: 390 }, isMobile: true, hasTouch: true });
    await phone.context().route('**/simulator.bin', () => {}); // it never loads
    await phone.goto(site.address);
    await phone.locator('.member.down').waitFor();
    await phone.getByText('Recovered').waitFor();
    console.log(`the opening has healed after ${await phone.evaluate(() => Math.round(performance.now()))} ms`);
    assert.deepEqual(await phone.evaluate(() => [document.body.scrollWidth, document.body.scrollHeight]), [844, 390]);
    await phone.locator('.member').first().tap();
    await picture(phone, 'phone');
    await phone.getByText('Always skip the intro').tap();
    await phone.goto(site.address);
    await phone.waitForFunction(() => document.querySelector('select').value === 'free');
    await phone.close();
  });

  test('the console and the code wrap their lines, and tables fit or scroll', async () => {
    const overflows = (selector = '#panel pre') =>
      page.locator(selector).first().evaluate((e) => e.scrollWidth > e.clientWidth);
    await go({ scene: 'empty', plan: '3s type you help\n5s type you endpoint status -w table', t: 4 });
    await button('Console').click();
    await see('[role=log]', 'Ctrl-D');
    assert.equal(await overflows(), false);
    await picture(page, 'help');
    await page.getByLabel('Time').fill('6');
    await see('[role=log] th', 'IS LEADER');
    const cells = page.locator('tr', { hasText: 'IS LEADER' }).locator('td');
    assert.deepEqual((await cells.allTextContents()).sort(), ['false', 'false', 'true']);
    assert.deepEqual([await overflows(), await overflows('.table')], [false, false]);
    await picture(page, 'table');
    await resize(screens.upright);
    assert.deepEqual([await overflows(), await overflows('.table')], [false, true]);
    await resize(screens.desktop);
    await button('Trace').click();
    await page.locator('#panel li', { hasText: /m. to / }).first().click();
    await see('#panel pre', 'func ');
    assert.equal(await overflows(), false);
  });

  test("a member's long message is told by its first sentence, and can be read whole", async () => {
    await go({ scene: 'empty', plan: '3s type hand fault wipe m1\n4s type hand boot m1', t: 5 });
    await see('.sentence', /^m1 stops: .* existing member of cluster \w+\.$/);
    await button('Show full message').click();
    await see('#panel p', 'member promote ID');
    await picture(page, 'refusal');
  });

  test('Share copies the address of the moment, or shows it where there is no clipboard', async () => {
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
    await go({ scene: 'free', plan: '4s type hand fault crash m1', t: 5 });
    await see('.now', '5.000');
    await button('Share').click();
    await button('Link copied').waitFor();
    const address = `${site.address}#scene=free&plan=4s+type+hand+fault+crash+m1&t=5.000000&end`;
    assert.equal(await page.evaluate(() => navigator.clipboard.readText()), address);
    await page.evaluate(() => Object.defineProperty(navigator, 'clipboard', { value: undefined }));
    await page.locator('.share').click();
    assert.equal(await page.getByLabel('URL').inputValue(), address);
  });

  test('the first view links to the project', async () => {
    const module = readFileSync(join(root, 'go.mod'), 'utf8').match(/^module (\S+)/)[1];
    assert.equal(await page.locator('header a').getAttribute('href'), `https://${module}`);
  });

  const screens = { desktop: [1280, 760], upright: [390, 844], sideways: [844, 390] };
  const resize = ([width, height]) => page.setViewportSize({ width, height });

  test('the verdict is in view with every panel and screen size', async () => {
    await go({ scene: 'free', t: 6 });
    for (const [name, size] of Object.entries(screens)) {
      await resize(size);
      for (const panel of await page.locator('nav button').all()) {
        await panel.click();
        const inView = await page.locator('.verdict.kept').evaluate((e) => {
          const box = e.getBoundingClientRect();
          return e.contains(document.elementFromPoint(box.right - 8, box.bottom - 8));
        });
        assert.ok(inView, `${name}, ${await panel.textContent()}`);
      }
    }
    await resize(screens.desktop);
  });

  test('only the member with wrong data is marked, and only after it diverges', async () => {
    const { reel } = read('recorded-divergence');
    const crashed = reel.events.find((e) => e.class === 'break').who;
    await go({ scene: 'divergence', without: 'protection', t: reel.until / 1e6 });
    await see('.member.diverged', 'data diverged');
    assert.deepEqual(await page.locator('.diverged .name').allTextContents(), [crashed]);
    await page.locator('.verdict.broken').click();
    await see('.violation', reel.verdict.broken.story);
    await page.getByLabel('Time').fill(String(Math.floor(reel.verdict.broken.at / 1e6)));
    await see('.verdict.kept');
    assert.equal(await page.locator('.diverged').count(), 0);
  });

  test('no line passes behind a member or a client', async () => {
    for (const members of [3, 5, 7]) {
      const watches = Array.from({ length: members }, (_, i) => ['ann', 'ben', 'eve'].map((client) =>
        `4s type you CLIENT=${client} watch k --endpoints=m${i} &`)).flat();
      await go({ scene: 'empty', plan: [`set Members ${members}`, ...watches].join('\n'), t: 5 });
      await page.locator('.link.watch').nth(watches.length - 1).waitFor({ state: 'attached' });
      for (const [name, size] of Object.entries(screens)) {
        await resize(size);
        await page.evaluate(() => new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done))));
        await picture(page, `lines-${members}-${name}`);
        assert.equal(await page.evaluate(hiddenPoints), 0, `${members} members, ${name}`);
      }
    }
    await resize(screens.desktop);
  });

  test('on a phone members can be read, and a tap brings their faults into view', async () => {
    await go({ scene: 'free', t: 6 });
    for (const name of ['upright', 'sideways']) {
      await resize(screens[name]);
      await see('.cluster.compact');
      await page.locator('.member').first().click();
      await page.waitForFunction(() => [...document.querySelectorAll('.faults button')].slice(0, 9).every((b) => {
        const box = b.getBoundingClientRect();
        return document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2) === b;
      }));
      const pixels = await page.locator('.member text').evaluateAll((all) =>
        all.map((text) => parseFloat(getComputedStyle(text).fontSize) * text.getScreenCTM().a));
      assert.ok(Math.min(...pixels) >= 9.5, `${name}: letters of ${Math.min(...pixels)} px`);
      assert.equal(await page.evaluate(() => document.body.scrollWidth), screens[name][0]);
      await picture(page, name);
    }
    await resize(screens.desktop);
  });

  test('light and dark differ', async () => {
    const { events } = read('recorded-opening').reel, begins = events.find((e) => e.kind === 'say').at;
    await go({ scene: 'opening', t: (events.find((e) => e.at > begins && e.class === 'append').at + 10_000) / 1e6 });
    await button('Clients').click();
    await page.locator('h1').click();
    const grounds = new Set();
    for (const colorScheme of ['light', 'dark']) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      grounds.add(await page.evaluate(() => getComputedStyle(document.body).backgroundColor));
      await picture(page, colorScheme);
    }
    assert.equal(grounds.size, 2);
  });
});
