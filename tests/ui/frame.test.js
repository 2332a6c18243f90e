// The console's frame and Overview in a real browser, against a real master and slave.

import assert from 'node:assert/strict';
import {readdir, readFile} from 'node:fs/promises';
import {createServer} from 'node:http';
import {after, before, test} from 'node:test';
import {
  begin, BIN, change, client, complaints, context, end, inspect, LOOKS, open, outside, panel, ports, press, row, run, send, shoot, stop, told, traffic, until, visit, weight,
} from './kit.js';
import {said} from './said.js';

before(() => begin('--slave'));
after(end);

const status = (page, tone, text) => page.locator(`header .status.${tone}`, {hasText: text});
const findings = async () => (await told('doctor')).findings.filter(({severity}) => severity !== 'note').map(({id}) => id);
const last = async (query) => Object.fromEntries(Object.entries(await told(`history${query}`)).map(([name, column]) => [name, column.at?.(-1)]));
const placeholders = (text) => [...text.matchAll(/\{\d\}/g)].map(String).toSorted();
const luminance = (colour) => [0.2126, 0.7152, 0.0722].reduce((sum, share, at) => {
  const part = parseInt(colour.slice(1 + 2 * at, 3 + 2 * at), 16) / 255;
  return sum + share * (part <= 0.03928 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4);
}, 0);

test('an empty server shows both addresses, and each client gets the one that it needs', async () => {
  const page = await open();
  await page.getByRole('heading', {name: 'Ready. No messages have been sent yet.'}).waitFor();
  for (const variable of [`NAMESRV_ADDR=${ports.namesrv}`, `ROCKETMQ_ENDPOINTS=${ports.grpc}`]) {
    const button = page.getByRole('button', {name: variable}).first();
    await button.click();
    await button.getByText('copied').waitFor();
    assert.equal(await page.evaluate(() => navigator.clipboard.readText()), variable);
  }
  await page.getByRole('tab', {name: 'Java'}).focus();
  for (const [name, address] of Object.entries({Java: ports.namesrv, Spring: ports.namesrv, Go: ports.namesrv, Python: ports.grpc, 'Node.js': ports.grpc})) {
    assert.deepEqual((await page.getByRole('tabpanel', {name}).innerText()).match(/127\.0\.0\.1:\d+/g), [address]);
    await page.keyboard.press('ArrowRight');
  }
  await page.getByRole('tab', {name: 'Spring'}).click();
  await page.getByRole('tabpanel', {name: 'Spring'}).getByText(`rocketmq.name-server=${ports.namesrv}`).waitFor();
  assert.equal(await page.locator('h1').count(), 1, 'the shell is gone');
  assert.equal(await page.getByText('SCHEDULE_TOPIC_XXXX').count(), 0, 'system topics are hidden');
  await page.getByLabel('Show system').check();
  await page.getByRole('link', {name: 'SCHEDULE_TOPIC_XXXX'}).waitFor();
  await page.getByLabel('Show system').uncheck();
  await page.getByText(`rmq-lite send my-topic hello -n ${ports.namesrv}`).waitFor();
  assert.deepEqual(await inspect(page, 'empty'), []);
  await page.close();
});

test('the shell is painted without any other file', async () => {
  const page = await context.newPage();
  await page.route(/\.(js|css|svg)$/, () => {});
  await page.goto(ports.web, {waitUntil: 'commit'});
  await page.waitForFunction(() => performance.getEntriesByName('first-contentful-paint').length > 0);
  assert.equal(await page.locator('h1').innerText(), 'rmq-lite');
  await page.close();
});

test('texts are found after strings and comments that contain quotes', () => {
  assert.deepEqual(said(`f("it's", '"', /'/);\nsay\`one \${"say\`no\`"}\` // say\`isn't\``), ['one {0}']);
  assert.throws(() => said('say`open'), /does not end/);
});

test('every text has a Chinese translation, and every module is preloaded', async () => {
  const folder = new URL('../../ui/', import.meta.url);
  const {chinese} = await import(new URL('chinese.js', folder));
  const modules = (await readdir(folder)).filter((name) => name.endsWith('.js') && !['chinese.js', 'words.js'].includes(name));
  // And every module is asked for at once, not when another one names it.
  const index = await readFile(new URL('index.html', folder), 'utf8');
  for (const name of modules) assert.ok(index.includes(`href="/${name}"`) || name === 'start.js', `${name} is not preloaded`);
  const onDemand = (await readdir(new URL('on-demand/', folder))).map((name) => `on-demand/${name}`);
  const texts = await Promise.all([...modules, ...onDemand].map(async (name) => said(await readFile(new URL(name, folder), 'utf8'))));
  assert.deepEqual([...new Set(texts.flat())].toSorted(), Object.keys(chinese).toSorted());
  // Two meanings need two English texts, because one catalog would override the other.
  const catalogs = await Promise.all(['frame', 'lessons', 'messages', 'topics'].map(async (name) => (await import(new URL(`chinese-${name}.js`, folder)))[name]));
  assert.deepEqual(catalogs.flatMap(Object.entries).filter(([english, other]) => chinese[english] !== other), []);
  for (const [english, other] of Object.entries(chinese)) {
    assert.deepEqual(placeholders(other), placeholders(english), english);
  }
});

test('every text has enough contrast in both themes', async () => {
  const css = await readFile(new URL('../../ui/style.css', import.meta.url), 'utf8');
  const colours = Object.fromEntries([...css.matchAll(/--([a-z-]+): light-dark\((#\w{6}), (#\w{6})\)/g)]
    .map(([, name, ...both]) => [name, both]));
  const plain = ['text', 'soft', 'faint', 'link'].flatMap((name) => ['ground', 'sheet', 'raised'].map((ground) => [name, ground]));
  const badges = ['good', 'warn', 'bad', 'info'].map((name) => [name, `${name}-ground`]);
  for (const [name, ground] of [...plain, ...badges]) {
    for (const at of [0, 1]) {
      const [low, high] = [luminance(colours[name][at]), luminance(colours[ground][at])].toSorted((a, b) => a - b);
      const contrast = (high + 0.05) / (low + 0.05);
      assert.ok(contrast >= 4.5, `${name} on ${ground} has a contrast of ${contrast.toFixed(2)} ${at ? 'by night' : 'by day'}`);
    }
  }
});

test('the console starts only when every stylesheet has loaded', async () => {
  const page = await context.newPage();
  const held = new Promise((resolve) => page.route('**/topics.css', resolve));
  let isReleased = false;
  const isEarly = page.waitForRequest(/\/api\//).then(() => !isReleased);
  const modules = page.waitForResponse('**/words.js');
  await page.goto(ports.web, {waitUntil: 'commit'});
  await (await modules).finished();
  await page.evaluate(() => Promise.all([...document.querySelectorAll('[rel=modulepreload]')].map(({href}) => fetch(href))));
  isReleased = true;
  await (await held).continue();
  assert.equal(await isEarly, false);
  await page.close();
});

test('messages appear without a reload, and one search finds everything', async () => {
  const page = await open({scheme: 'dark'});
  await send('orders', 1200);
  await send('invoices', 300);
  await row(page, 'topics', 'orders').getByText('1,200', {exact: true}).waitFor();
  await row(page, 'topics', 'invoices').getByText('300', {exact: true}).waitFor();
  assert.equal(await page.getByText('No messages have been sent yet').count(), 0);
  await page.getByText(/^Doctor: \d notes?$/).click();
  await page.getByText('that no consumer group has read yet').first().waitFor();
  await page.keyboard.press('/');
  await page.keyboard.type('ord');
  await row(page, 'topics', 'invoices').waitFor({state: 'detached'});
  await panel(page, 'topics').getByText('1 of 2').waitFor();
  await page.getByText('No stored message has this ID or key.').waitFor();
  await page.keyboard.press('Escape');
  await row(page, 'topics', 'invoices').waitFor();
  // The topic of load generators belongs to the system, but its messages count.
  await send('BenchmarkTest', 20);
  await page.locator('.tile', {hasText: 'In'}).getByText('1,520 since start').waitFor();
  await page.locator('.tile', {hasText: 'Messages'}).getByText('1,520', {exact: true}).waitFor();

  await press(panel(page, 'topics'), 'Messages');
  await panel(page, 'topics').locator('table[aria-busy="false"] tbody tr').first().getByText('orders').waitFor();
  await row(page, 'topics', 'orders').getByRole('link').press('Enter');
  await panel(page, 'queues').locator('tbody tr').first().waitFor();
  const counts = await panel(page, 'queues').locator('tbody td:nth-child(4)').allInnerTexts();
  assert.equal(counts.reduce((sum, text) => sum + Number(text.replaceAll(',', '')), 0), 1200);
  const listed = panel(page, 'messages').locator('tbody tr');
  await listed.first().waitFor();
  assert.equal(await listed.count(), 50);
  await press(page, 'Load older messages');
  await listed.nth(99).waitFor();
  await page.close();
});

test('the search box keeps every keystroke under traffic', async (t) => {
  traffic(t, {topic: 'orders'});
  const page = await open();
  const box = page.getByLabel('Search topics');
  // Forces the race: the page renders between a keystroke and its navigation. The listener has to precede the console's own.
  await page.addInitScript(() => {
    addEventListener('hashchange', (event) => {
      if (!event.isTrusted) return;
      event.stopImmediatePropagation();
      document.dispatchEvent(new Event('changed'));
      setTimeout(() => dispatchEvent(new HashChangeEvent('hashchange')), 60);
    });
  });
  await page.reload();
  for (const delay of [0, 15, 40]) {
    await box.pressSequentially('order-1053', {delay});
    await panel(page, 'found').locator('h2').getByText('order-1053', {exact: true}).waitFor();
    assert.equal(await box.inputValue(), 'order-1053');
    await box.press('Escape');
    await panel(page, 'found').waitFor({state: 'detached'});
  }
  await visit(page, '#/find/linked');
  await until('the box shows the search of a link', async () => await box.inputValue() === 'linked');
  await page.close();
});

test('the Overview does not move under the pointer when topics, activity and findings appear', async (t) => {
  const page = await open();
  const target = row(page, 'topics', 'orders');
  await panel(page, 'history').locator('canvas').nth(1).waitFor();
  await page.getByText(/^Doctor: \d notes?$/).waitFor();
  await target.hover();
  const box = await target.boundingBox();
  traffic(t, {topics: ['a-1', 'a-2', 'a-3']});
  await change('POST', 'replication', {paused: true});
  t.after(() => change('POST', 'replication', {paused: false}));
  await panel(page, 'doctor').getByText('replication is paused').waitFor({state: 'attached'});
  await panel(page, 'topics').getByRole('button', {name: '3 new'}).waitFor();
  assert.deepEqual(await target.boundingBox(), box);
  await page.mouse.move(0, 0);
  await row(page, 'topics', 'a-3').waitFor();
  await page.close();
});

test('paused replication, a stopped slave and a stopped master are not green', async () => {
  const page = await open();
  const brokers = panel(page, 'brokers');
  await status(page, 'good', 'healthy').waitFor();
  assert.deepEqual(await findings(), []);

  await change('POST', 'replication', {paused: true});
  await status(page, 'warn', 'replication paused').waitFor();
  await page.locator('.tile.warn', {hasText: 'Replication'}).getByText('paused', {exact: true}).waitFor();
  assert.deepEqual(await findings(), ['replication-paused']);
  await press(brokers, 'Resume replication');
  await page.getByRole('status').getByText('Resumed replication.').waitFor();

  await change('POST', 'replication', {stop: 'slave'});
  await status(page, 'warn', 'slave down').waitFor();
  assert.deepEqual(await findings(), ['slave-down']);
  await press(brokers, 'Start slave');
  await status(page, 'good', 'healthy').waitFor();

  await change('POST', 'replication', {stop: 'master'});
  await page.mouse.move(0, 0);
  await status(page, 'bad', 'master down').waitFor();
  await panel(page, 'doctor').getByText('the master is down').waitFor();
  const doctor = await run(BIN, ['doctor', '--web', ports.web]).catch((failure) => failure);
  assert.equal(doctor.code, 1);
  assert.match(doctor.stdout, /^error: the master is down.*\n.*replication start master/);
  for (const look of LOOKS.slice(1, 3)) {
    const other = await open(look);
    await panel(other, 'doctor').waitFor();
    assert.deepEqual(await inspect(other, `master-down-${look.language}`), []);
    await other.context().close();
  }
  for (const hash of ['#/topics', '#/groups/any', '#/messages', '#/clients']) {
    await visit(page, hash);
    await page.getByRole('alert').getByText('The master is down.').waitFor();
  }
  await press(brokers, 'Start master');
  await status(page, 'good', 'healthy').waitFor();
  await page.close();
});

test('a blocked group turns the header and the pending tile red', async () => {
  const page = await open();
  // The server needs a minute to call a group blocked, which its unit tests cover.
  await page.route(/api\/v1\/overview/, async (route) => {
    const response = await route.fetch();
    await route.fulfill({response, body: (await response.text()).replace('"groups_blocked":0', '"groups_blocked":1')});
  });
  await page.reload();
  await status(page, 'bad', '1 group blocked').waitFor();
  await page.locator('.tile.bad', {hasText: '1 group blocked'}).waitFor();
  await page.unrouteAll({behavior: 'ignoreErrors'});
  await page.close();
});

test('the header says when the server rejects connections', async () => {
  const page = await open();
  // `tests/it/scarcity.rs` gets this field from a server that has run out of files.
  await page.route(/api\/v1\/overview/, async (route) => {
    const response = await route.fetch();
    await route.fulfill({response, body: (await response.text()).replace('"server":{', '"server":{"rejects_connections":true,')});
  });
  await page.reload();
  await status(page, 'bad', 'rejecting connections').waitFor();
  await page.unrouteAll({behavior: 'ignoreErrors'});
  await page.close();
});

test('the history is there when a page opens, has a gap for the stopped master, and ignores the clock', async (t) => {
  const desk = await client();
  t.after(desk.close);
  await desk.subscribe({billing: 'orders'});
  await change('POST', 'clock', {advance: '2h'});
  traffic(t, {topic: 'orders'});
  const page = await open({hash: '#/clients'});
  await status(page, 'warn', '1 group needs attention').waitFor();
  await until('a sample has the traffic', async () => (await last('?group=billing')).in_per_second > 0);
  for (const query of ['', '?topic=orders', '?group=billing']) {
    const {at_ms, in_per_second, out_per_second, lag} = await last(query);
    assert.ok(at_ms < Date.now() + 60_000 && in_per_second > 0 && out_per_second === 0 && lag > 1200, query);
  }
  assert.ok((await told('history')).lag.slice(1).includes(null), 'the master was stopped');
  assert.equal((await told('history?topic=none')).code, 'topic-not-found');
  assert.equal((await told('history?topic=orders&group=billing')).status, 400);
  await visit(page, '#/');
  await page.locator('.tile.warn', {hasText: 'Pending'}).getByText('in 1 group').waitFor();
  await panel(page, 'history').locator('.legend .backlog').getByText(/^\d,\d{3}$/).waitFor();
  await panel(page, 'history').locator('canvas').nth(1).waitFor();
  assert.deepEqual(await inspect(page, 'history'), []);
  await page.close();
});

test('keys lead to the pages, Esc closes dialogs, and the header keeps the theme and language', async () => {
  const page = await open({language: 'en-US', scheme: 'light'});
  for (const [key, name] of Object.entries({t: 'Topics', g: 'Groups', d: 'Dead letters', c: 'Clients', m: 'Messages', s: 'Lessons', o: 'Overview'})) {
    await page.keyboard.type(`g${key}`);
    await page.locator('nav [aria-current]', {hasText: name}).waitFor();
  }
  const header = page.locator('header');
  for (const [name, show] of [['Keyboard shortcuts', () => page.keyboard.type('?')], ['Connect', () => press(header, 'Connect')]]) {
    await show();
    await page.getByRole('dialog', {name}).waitFor();
    await shoot(page, name);
    await page.keyboard.press('Escape');
    await page.locator('dialog').waitFor({state: 'detached'});
  }
  await page.keyboard.type('?');
  await press(page.getByRole('dialog'), 'Close');
  await press(header, 'Switch to the dark theme');
  await press(header, '中文');
  await page.locator('html[data-theme="dark"][lang="zh-CN"]').waitFor();
  await page.goto(`${ports.web}/?lang=en#/topics`);
  await press(header, '中文');
  await page.locator('html[lang="zh-CN"] nav [aria-current]', {hasText: '主题'}).waitFor();
  await page.context().close();
});

test('files are served compressed', async () => {
  const response = await fetch(`${ports.web}/app.js`, {headers: {'Accept-Encoding': 'gzip'}});
  const plain = await fetch(`${ports.web}/app.js`, {headers: {'Accept-Encoding': 'gzip;q=0'}});
  assert.deepEqual([response, plain].map(({headers}) => headers.get('Content-Encoding')), ['gzip', null]);
  assert.equal(await response.text(), await plain.text());
  const {packed} = await weight();
  assert.ok(packed <= 200_000, `the files have ${packed} bytes compressed`);
});

test('user-supplied text is only ever text', async () => {
  const hostile = '<img src=x onerror="document.title=1"><script>document.title=2</script>';
  const {messages: [{id}]} = await change('POST', 'messages', {
    topic: 'hostile', body: hostile, tag: hostile.replaceAll(' ', ''), keys: ['<b>key</b>'], properties: {[hostile]: hostile},
  });
  const desk = await client();
  await desk.subscribe({watchers: 'hostile'}, hostile);
  const page = await open();
  for (const hash of ['#/clients', '#/groups/watchers', '#/messages', '#/topics/hostile', `#/messages/${id}`, `#/find/${id}`, `#/find/${encodeURIComponent(hostile)}`, '#/topics/%ff']) {
    await visit(page, hash);
    if (!hash.endsWith('%ff')) await page.getByText(hostile).first().waitFor();
    assert.equal(await page.title(), 'rmq-lite');
    assert.equal(await page.locator('main img, main script').count(), 0);
  }
  desk.close();
  await page.close();
  await change('DELETE', 'topics/hostile');
});

test('recent activity starts before the page is opened, and a tab that comes back shows nothing twice', async () => {
  await change('PUT', 'topics/earlier', {});
  const page = await open();
  const news = (topic) => panel(page, 'recent').getByText(`Topic ${topic} was created.`);
  const hide = (isHidden) => page.evaluate((value) => {
    Object.defineProperty(document, 'hidden', {value, configurable: true});
    document.dispatchEvent(new Event('visibilitychange'));
  }, isHidden);
  await news('earlier').waitFor();
  await hide(true);
  await change('PUT', 'topics/meanwhile', {});
  await hide(false);
  await news('meanwhile').waitFor();
  assert.equal(await news('earlier').count(), 1);
  await change('DELETE', 'topics/meanwhile');
  await panel(page, 'recent').getByText('Topic meanwhile was deleted.').waitFor();
  await shoot(page, 'last-minute');
  await page.close();
});

test('a remote cluster has the same pages, except for what its brokers do not report', async (t) => {
  const page = await open({origin: await outside(t)});
  await page.getByText('This console is connected to a remote cluster.').waitFor();
  await panel(page, 'history').getByText('since this page was opened').waitFor();
  assert.deepEqual(await page.locator('nav a').allTextContents(), ['Overview', 'Topics', 'Groups', 'Messages', 'Dead letters']);
  await send('from-outside', 3);
  await row(page, 'topics', 'from-outside').getByText('3', {exact: true}).waitFor();
  await shoot(page, 'outside');
  await press(page, 'Connect');
  await page.getByText(`ROCKETMQ_ENDPOINTS=${ports.grpc}`).waitFor();
  await page.keyboard.press('Escape');
  await row(page, 'topics', 'from-outside').getByRole('link').click();
  await panel(page, 'messages').locator('tbody tr').nth(2).waitFor();
  await visit(page, '#/messages');
  assert.equal(await page.getByLabel('Topic', {exact: true}).inputValue(), 'orders', 'the fullest');
  await change('POST', 'replication', {stop: 'master'});
  await status(page, 'bad', 'broker-a has no master').waitFor();
  await change('POST', 'replication', {start: 'master'});
  await page.close();
});

test('a page of another origin gets nothing', async () => {
  const foreign = createServer((_, answer) => {
    answer.setHeader('Content-Type', 'text/html');
    answer.end('<!doctype html><title>foreign</title>');
  });
  await new Promise((resolve) => foreign.listen(0, '127.0.0.1', resolve));
  const page = await context.newPage();
  await page.goto(`http://127.0.0.1:${foreign.address().port}/`);
  const attempt = (options) => page.evaluate(async ([url, init]) => {
    try {
      const answer = await fetch(url, init);
      return answer.type === 'opaque' ? 'opaque' : answer.status;
    } catch {
      return 'blocked';
    }
  }, [`${ports.web}/api/v1/topics`, options]);
  assert.equal(await attempt({}), 'blocked');
  assert.equal(await attempt({mode: 'no-cors'}), 'blocked');
  assert.equal(await attempt({method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{}'}), 'blocked');
  // Nor does one whose own name has come to mean this machine.
  assert.equal((await page.goto(`${ports.web.replace('127.0.0.1', 'rebound.example')}/api/v1/topics`)).status(), 421);
  await page.close();
  foreign.closeAllConnections();
  await new Promise((resolve) => foreign.close(resolve));
});

test('no page logged an error, and a stopped server is shown as stopped', async () => {
  const page = await open();
  assert.deepEqual(complaints, []);
  assert.equal(await stop(), 0, 'the server stops cleanly while pages listen');
  await page.getByRole('alert').getByText('The server is not responding').waitFor();
  await status(page, 'bad', 'not responding').waitFor();
  await shoot(page, 'stopped');
  await page.close();
});
