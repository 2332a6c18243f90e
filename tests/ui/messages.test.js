// Messages, dead letters, Live and half and delayed messages in a real browser, mostly under steady traffic.

import assert from 'node:assert/strict';
import {readFile} from 'node:fs/promises';
import {connect, createServer} from 'node:net';
import {after, before, test} from 'node:test';
import {gzipSync} from 'node:zlib';
import {
  begin, BIN, change, client, complaints, end, inspect, LOOKS, open, outside, panel, ports, press, row, run, send, told, traffic, until, visit,
} from './kit.js';

before(() => begin('--set', 'transactionTimeOut=86400000'));
after(end);

/** Opens a page until the test ends. */
async function show(t, hash, options) {
  const page = await open({hash, ...options});
  t.after(() => page.close());
  return page;
}

/** Connects a client until the test ends. */
async function connected(t) {
  const desk = await client();
  t.after(desk.close);
  return desk;
}

const post = async (message) => (await change('POST', 'messages', message)).messages[0].id;
const rows = (page, id = 'messages') => panel(page, id).locator('tbody tr');
const keys = (page, id) => rows(page, id).locator('.key').allInnerTexts();
const rowOf = (page, key) => rows(page).filter({has: page.getByRole('cell', {name: key, exact: true})});
const newRows = (within) => within.getByRole('button', {name: /^\d+\+? new$/});
const detail = (page) => page.getByRole('region', {name: 'Message details'});
const bodies = async (topic) => (await told(`topics/${encodeURIComponent(topic)}/messages`)).messages.map(({body}) => body);
const warnedOf = async (group) => (await told('doctor')).findings.find(({id, evidence}) => id === 'dead-letters' && evidence.group === group)?.evidence.messages ?? 0;

/** Moves the pointer and the focus away, so that lists are live again. */
async function leave(page) {
  await page.mouse.move(0, 0);
  await page.evaluate(() => document.activeElement.blur());
}

/** Presses a button of the dialog with this title, and waits for this report. */
async function confirm(page, title, button, report) {
  await press(page.getByRole('dialog', {name: title, exact: true}), button);
  await page.locator('.toast').getByText(report, {exact: true}).waitFor();
}

/** Presses a button, and returns the file that it saves. */
async function saved(page, name) {
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, name)]);
  return readFile(await download.path(), 'utf8');
}

/** Pulls queue 0 of a topic for a group, and commits up to an offset. */
async function consume(desk, consumerGroup, topic, commitOffset) {
  await desk.call(11, {
    consumerGroup, topic, queueId: '0', queueOffset: '0', maxMsgNums: '32', sysFlag: '4', commitOffset: '0', suspendTimeoutMillis: '0', subscription: '*', subVersion: '0',
  });
  await desk.call(15, {consumerGroup, topic, queueId: '0', commitOffset: `${commitOffset}`});
}

/** Sends a message with this key, and makes it a dead letter of a group. */
async function kill(desk, group, topic, key) {
  const id = await post({topic, keys: [key], tag: 'paid', body: `body of ${key}`, queue_id: 0});
  const {messages: [{offset_id}]} = await told(`topics/${topic}/messages?key=${id}&wait=20s`);
  await desk.call(36, {offset: `${parseInt(offset_id.slice(16), 16)}`, group, delayLevel: '-1'});
}

test('the search field keeps every keystroke under traffic, and finds keys, tags, bodies and IDs', async (t) => {
  const id = await post({topic: 'shop', keys: ['order-1053'], tag: 'REFUND', body: 'green tea'});
  const flow = traffic(t, {topic: 'shop', everyMs: 20, message: (n) => ({keys: [`other-${n}`]})});
  const page = await show(t, '#/messages');
  const search = page.getByLabel('Search messages');
  assert.equal(await page.getByLabel('SQL92 filter').count(), 0, 'the filters are folded away');
  // The search runs between two keystrokes.
  await search.pressSequentially('order');
  await page.waitForURL(/q=order$/);
  await page.keyboard.type('-1053');
  await page.waitForURL(/q=order-1053$/);
  await flow.more(3);
  assert.equal(await search.inputValue(), 'order-1053');
  for (const text of ['refund', 'Green Tea', id]) {
    await search.fill(text);
    await page.waitForURL((url) => new URLSearchParams(url.hash.split('?')[1]).get('q') === text);
    await until(`${text} is found`, async () => `${await keys(page)}` === 'order-1053');
  }
  assert.deepEqual((await rows(page).locator('td').allInnerTexts()).slice(1, 5), ['shop', 'REFUND', 'order-1053', 'green tea']);
  await press(page, 'Filters');
  await page.getByLabel('Exact tag').pressSequentially('created');
  await flow.more(3);
  await page.keyboard.press('Enter');
  await page.getByText('No messages match.').waitFor();
  assert.equal(await page.getByLabel('Exact tag').inputValue(), 'created');
  await press(page, 'Clear');
  await rowOf(page, 'order-1053').waitFor();
});

test('the list freezes under the pointer and when it is paused, and counts what is new', async (t) => {
  const flow = traffic(t, {topic: 'busy'});
  const page = await show(t, '#/messages?topic=busy');
  await rows(page).first().hover();
  const frozen = await keys(page);
  await newRows(page).waitFor();
  assert.deepEqual(await keys(page), frozen);
  await newRows(page).click();
  await until('the new rows are shown', async () => (await keys(page))[0] !== frozen[0]);
  await leave(page);
  await page.keyboard.press('p');
  await page.getByRole('button', {name: 'Resume'}).waitFor();
  const paused = await keys(page);
  await newRows(page).waitFor();
  await flow.stop();
  assert.deepEqual(await keys(page), paused);
  await press(page, 'Resume');
  await rowOf(page, `order-${flow.sent() - 1}`).waitFor();
});

test('a list of topics freezes under the focus', async (t) => {
  await post({topic: 'steady-z', body: 'x'});
  const page = await show(t, '#/topics?with=steady');
  await row(page, 'topics', 'steady-z').getByRole('link').first().focus();
  await post({topic: 'steady-a', body: 'x'});
  await page.getByRole('button', {name: '1 new', exact: true}).waitFor();
  assert.equal(await rows(page, 'topics').count(), 1);
  await leave(page);
  await row(page, 'topics', 'steady-a').waitFor();
});

test('a click anywhere in a row opens its detail beside the list, and keys step through the messages', async (t) => {
  await traffic(t, {topic: 'steps', everyMs: 20}).more(5);
  const page = await show(t, '#/messages?topic=steps');
  await rows(page).first().hover();
  const listed = await keys(page);
  await rows(page).nth(1).locator('.text').click();
  const isOpen = (at) => detail(page).getByRole('heading', {name: listed[at], exact: true}).waitFor();
  await isOpen(1);
  const [list, pane] = [await panel(page, 'messages').boundingBox(), await detail(page).boundingBox()];
  assert.ok(list.x + list.width <= pane.x && pane.y < list.y + list.height, 'side by side');
  await page.mouse.move(0, 0);
  for (const [presses, at] of [[['j', 'j'], 3], [['k'], 2], [['ArrowDown'], 3], [['ArrowUp', 'ArrowUp'], 1]]) {
    for (const key of presses) await page.keyboard.press(key);
    await isOpen(at);
  }
  await press(page, 'Next message');
  await isOpen(2);
  await newRows(page).waitFor();
  assert.deepEqual(await keys(page), listed);
  assert.equal(await page.locator('tr[aria-current] .key').innerText(), listed[2]);
  await page.reload();
  await isOpen(2);
  await page.keyboard.press('Escape');
  await detail(page).waitFor({state: 'detached'});
});

test('the detail starts with one line per group, and looking at a message leaves no trace', async (t) => {
  const desk = await connected(t);
  await desk.subscribe({billing: 'parcels', shipping: 'parcels', archive: 'parcels'});
  await kill(desk, 'billing', 'parcels', 'parcel-7');
  await consume(desk, 'shipping', 'parcels', 1);
  const [{id}] = await told('timeline?key=parcel-7');
  await run(BIN, ['message', 'list', '--topic', 'parcels', '-n', ports.namesrv]);
  traffic(t, {topic: 'noise'});
  const page = await show(t, `#/messages/${id}`);
  const lines = panel(page, 'consumers').getByRole('listitem');
  await lines.nth(2).waitFor();
  assert.deepEqual(await lines.locator('a, .badge').allInnerTexts(), ['billing', 'dead letter', 'archive', 'pending', 'shipping', 'consumed']);
  assert.deepEqual((await detail(page).locator('.panel h2').allInnerTexts()).slice(0, 3).map((text) => text.trim()), ['Consumer groups', 'Timeline', 'Body']);
  assert.deepEqual(await panel(page, 'way').locator('.badge').allInnerTexts(), ['sent', 'stored', 'dead letter', 'delivered', 'offset committed']);
  assert.equal(await page.getByText('TOOLS_CONSUMER').count(), 0);
  // The URL changes its form with the first keystroke.
  await page.getByLabel('Search messages').pressSequentially('pa');
  await page.waitForURL(/q=pa\b/);
  await page.keyboard.type('rcel-7');
  await page.waitForURL(/q=parcel-7/);
  await rowOf(page, 'parcel-7').waitFor();
});

test('a message is found by its key, and its timeline grows as it is consumed', async (t) => {
  const desk = await connected(t);
  const sendWith = (queueId, properties) => desk.call(10, {
    producerGroup: 'desk', topic: 'crates', defaultTopic: 'TBW102', defaultTopicQueueNums: '4', queueId, sysFlag: '0',
    bornTimestamp: String(Date.now()), flag: '0', properties, reconsumeTimes: '0', unitMode: 'false', batch: 'false',
  }, 'hello');
  const page = await show(t, '#/');
  const search = page.getByLabel('Search topics');
  const steps = rows(page, 'found');
  await search.fill('crate-7');
  await page.getByText('No stored message has this ID or key.').waitFor();
  await sendWith('2', 'KEYS\u0001crate-7\u0002');
  await steps.nth(1).locator('.place').getByText('crates, queue 2, offset 0').waitFor();
  await panel(page, 'found').getByText('hello').waitFor();
  await desk.subscribe({carriers: 'crates'});
  await desk.call(15, {consumerGroup: 'carriers', topic: 'crates', queueId: '2', commitOffset: '1'});
  await steps.nth(2).getByText('carriers').waitFor();
  assert.deepEqual(await steps.locator('.badge').allInnerTexts(), ['sent', 'stored', 'offset committed']);

  await sendWith('1', 'KEYS\u0001crate-8\u0002DELAY\u000118\u0002');
  await search.fill('crate-8');
  await steps.nth(1).getByText(/due .*, in (1 h 59|2 h 0) min/).waitFor();
});

const roundRobin = (key) => change('POST', 'messages', [0, 1, 2, 3].map((queue_id) => ({topic: 'lanes', body: `${key} in ${queue_id}`, keys: [key], queue_id})));

test('queues are shown as lanes, with a warning for a key that is in several', async (t) => {
  await change('POST', 'messages', ['created', 'paid', 'sent'].map((tag) => ({topic: 'lanes', body: tag, keys: ['order-1'], tag, sharding_key: 'order-1'})));
  const page = await show(t, '#/topics/lanes');
  await rows(page).nth(2).waitFor();
  await page.getByRole('link', {name: 'By queue'}).click();
  const lanes = panel(page, 'messages').locator('.lane');
  await lanes.getByRole('link').nth(2).waitFor();
  assert.deepEqual([await lanes.count(), await lanes.getByRole('link').allInnerTexts()], [1, ['order-1 created', 'order-1 paid', 'order-1 sent']]);
  assert.equal(await page.getByText('are not ordered').count(), 0);
  await leave(page);
  await roundRobin('order-2');
  await page.getByText('Key "order-2" is in 4 queues, so its messages are not ordered.').waitFor();
  await roundRobin('order-3');
  for (const key of ['order-2', 'order-3']) await page.getByText(new RegExp(`^${key}: queues \\d, \\d`)).waitFor();
  await lanes.getByRole('link', {name: 'order-3'}).first().click();
  await panel(page, 'body').getByText('order-3 in 0').waitFor();
});

test('a message is sent, sent again as an edited copy, compared, and shown as code', async (t) => {
  await change('PUT', 'topics/parts', {queues: 1});
  const page = await show(t, '#/topics/parts');
  await press(page, 'Send a message');
  for (const [field, text] of Object.entries({Body: '{"part": 7}', Tag: 'new', Properties: 'city=Ulm'})) await page.getByRole('dialog').getByLabel(field).fill(text);
  await press(page, 'Send');
  await page.getByRole('status').getByRole('link').click();
  await panel(page, 'body').getByText('"part": 7').waitFor();
  await detail(page).getByText('Ulm', {exact: true}).waitFor();
  await page.getByRole('tab', {name: 'Hex'}).click();
  await panel(page, 'body').getByText('7b 22 70 61 72 74').waitFor();
  assert.deepEqual((await page.getByRole('tabpanel', {name: 'Java'}).innerText()).match(/putUser.*/g), ['putUserProperty("city", "Ulm");']);
  await press(page, 'Send a copy');
  await page.getByRole('dialog').getByLabel('Body').fill('again');
  await press(page, 'Send');
  await page.getByText(/^Sent message/).waitFor();
  const {messages} = await told('topics/parts/messages');
  assert.deepEqual(messages.map(({body, tag, properties}) => [body, tag, properties.city]), [['{"part": 7}', 'new', 'Ulm'], ['again', 'new', 'Ulm']]);
  await page.keyboard.press('Escape');
  await page.getByLabel('ID of the other message').fill(messages[1].id);
  await page.keyboard.press('Tab');
  await rows(page, 'compare').nth(1).waitFor();
  assert.deepEqual(await rows(page, 'compare').allInnerTexts(), ['$.part\t7\tmissing', 'Body, line 1\tmissing\tagain']);
  await panel(page, 'facts').getByRole('link', {name: 'parts'}).click();
  await panel(page, 'queues').waitFor();
  await press(page, 'Filters');
  await page.getByLabel('JSON path').fill('part=7');
  await press(page, 'Apply');
  await until('only the JSON body matches', async () => `${await rows(page).locator('.text').allInnerTexts()}` === '{"part": 7}');
});

test('all topics are searched as one, and a body is shown as what it is', async (t) => {
  const odd = {packed: gzipSync('{"id": 9007199254740993, "a": {"b": {"deep": true}}}'), gbk: Buffer.from('b6a9b5a5', 'hex')};
  for (const [topic, body] of Object.entries(odd)) await post({topic, tag: 'odd', body: body.toString('base64'), body_encoding: 'base64'});
  const page = await show(t, '#/messages?tag=odd');
  await rows(page).first().getByText('gbk').click();
  await panel(page, 'body').getByText('订单').waitFor();
  await panel(page, 'body').getByText('4 B, GB18030').waitFor();
  await page.goBack();
  await detail(page).waitFor({state: 'detached'});
  await page.getByRole('link', {name: 'Oldest first'}).click();
  await rows(page).first().getByText('packed').click();
  await panel(page, 'body').getByText('"id": 9007199254740993').waitFor();
  assert.equal(await page.getByText('"deep"').count(), 0);
  await page.getByText('"b": {1}').click();
  await page.getByText('"deep": true').waitFor();
});

test('dead letters are resent by row and by checkbox, and shown as resent', async (t) => {
  const desk = await connected(t);
  await desk.subscribe({mailer: ['mails', '%RETRY%mailer'], audit: 'mails'});
  const page = await show(t, '#/letters/mailer');
  await page.getByText('No dead letters.').waitFor();
  for (const key of ['mail-1', 'mail-2', 'mail-3', 'mail-4']) await kill(desk, 'mailer', 'mails', key);
  traffic(t, {topic: 'noise'});
  await rows(page).nth(3).waitFor();
  await press(rowOf(page, 'mail-2'), 'Resend');
  await page.getByText('1 dead letter came from topic "mails". Resending to that topic delivers to all of its groups: audit, mailer.').waitFor();
  await page.keyboard.press('Escape');
  await press(rowOf(page, 'mail-2'), 'Resend');
  await confirm(page, 'Resend dead letter "mail-2" of group "mailer"?', 'Resend to group "mailer" only', 'Resent dead letter "mail-2" to group "mailer" only.');
  await rowOf(page, 'mail-2').getByText('resent', {exact: true}).waitFor();
  await page.getByText('3 open of 4').waitFor();
  await until('the copy can be read', async () => (await bodies('%RETRY%mailer')).length === 1);
  await consume(desk, 'mailer', '%RETRY%mailer', 1);
  await page.reload();
  await rowOf(page, 'mail-2').getByText('resent, consumed').waitFor();

  for (const key of ['mail-1', 'mail-4']) await page.getByLabel(`Select "${key}"`).check();
  await kill(desk, 'mailer', 'mails', 'mail-5');
  await newRows(page).waitFor();
  await press(page, 'Resend selected (2)');
  assert.deepEqual(await page.getByRole('dialog').getByRole('listitem').allInnerTexts(), ['mail-1', 'mail-4']);
  await confirm(page, 'Resend 2 dead letters of group "mailer"?', 'Resend to topic "mails"', 'Resent 2 dead letters to topic "mails".');
  await page.getByText('2 open of 5').waitFor();
  assert.equal(await warnedOf('mailer'), 2);
  await consume(desk, 'audit', '%DLQ%mailer', 5);
  await rowOf(page, 'mail-3').getByText('consumed from DLQ').waitFor();
  assert.equal(await warnedOf('mailer'), 0);
  await press(page, 'Purge');
  await confirm(page, 'Purge all open dead letters of group "mailer"?', 'Purge', 'Purged 2 dead letters of group "mailer".');
  await page.getByText('0 open of 5').waitFor();
});

test('"Resend all" names who would get the dead letters, and Cancel sends nothing, also on a phone', async (t) => {
  const desk = await connected(t);
  await desk.subscribe({clerks: 'forms'});
  await kill(desk, 'typists', 'forms', 'form-1');
  const page = await show(t, '#/letters/typists', {width: 390});
  const title = 'Resend 1 dead letter of group "typists"?';
  const dialog = page.getByRole('dialog', {name: title});
  await press(page, 'Resend all');
  await dialog.getByText('1 dead letter came from topic "forms". Resending to that topic delivers to all of its groups: clerks.').waitFor();
  await press(dialog, 'Cancel');
  await dialog.waitFor({state: 'detached'});
  await press(page, 'Resend all');
  await confirm(page, title, 'Resend to group "typists" only', 'Resent 1 dead letter to group "typists" only.');
  await page.getByText('0 open of 1').waitFor();
  assert.equal((await told('groups/typists')).retrying, 1);
});

test('a console of a remote cluster searches messages and resends single dead letters', async (t) => {
  const desk = await connected(t);
  for (const key of ['far-1', 'far-2']) await kill(desk, 'remote', 'far', key);
  const page = await show(t, '#/letters/remote?q=FAR-2', {origin: await outside(t)});
  await press(rowOf(page, 'far-2'), 'Resend');
  assert.deepEqual(await keys(page), ['far-2']);
  await confirm(page, 'Resend dead letter "far-2" of group "remote"?', 'Resend to topic "far"', 'Resent dead letter "far-2" to topic "far".');
  await page.reload();
  await rowOf(page, 'far-2').getByText('resent', {exact: true}).click();
  await panel(page, 'body').getByText('body of far-2').waitFor();
  // The console stops before the page does.
  await page.close();
});

test('a long list loads as one scrolls, and is exported or resent to its end', async (t) => {
  await send('%DLQ%counter', 1100);
  const page = await show(t, '#/letters/counter?sql=1%3D1');
  assert.equal(new Set((await saved(page, 'Export JSON Lines')).trim().split('\n')).size, 1100);
  assert.match(await saved(page, 'Export CSV'), /^\uFEFF"id","offset_id"/);
  await press(page, 'Resend matching');
  const toGroup = 'Resend to group "counter" only';
  await confirm(page, 'Resend the open dead letters of group "counter" that match this search?', toGroup, 'Resent 1,100 dead letters to group "counter" only.');
  await send('%DLQ%counter', 600);
  await page.getByText('600 open of 1,700', {exact: true}).waitFor();
  await press(page, 'Resend all');
  await page.getByText('600 dead letters with no original topic can only be resent to the group.').waitFor();
  await confirm(page, 'Resend 600 dead letters of group "counter"?', toGroup, 'Resent 600 dead letters to group "counter" only.');
  await page.getByText('0 open of 1,700', {exact: true}).waitFor();
  assert.equal((await told('topics/%25RETRY%25counter')).messages, 1700);
  await send('long', 300);
  await visit(page, '#/topics/long');
  await press(page, 'Load older messages');
  await page.waitForFunction(() => {
    scrollTo(0, 1e9);
    return !document.querySelector('button.later');
  });
  assert.equal(await rows(page).last().locator('.offset').innerText(), '0');
  assert.equal(await rows(page).count(), 150, 'of 300');
});

test('Live shows keys and bodies, and freezes under the pointer', async (t) => {
  const page = await show(t, '#/live?topic=ticks');
  await page.getByText('listening').waitFor();
  await post({topic: 'ticks', keys: ['large'], body: 'x'.repeat(5000)});
  assert.equal(await row(page, 'tail', 'large').locator('code').innerText(), 'x'.repeat(256));
  await rows(page, 'tail').first().getByText('stored').waitFor();
  traffic(t, {topic: 'ticks'});
  await rows(page, 'tail').first().getByText(/^\{"order":\d+\}$/).waitFor();
  await rows(page, 'tail').first().hover();
  const frozen = await keys(page, 'tail');
  await newRows(page).waitFor();
  assert.deepEqual(await keys(page, 'tail'), frozen);
  await rows(page, 'tail').first().locator('.text').click();
  await detail(page).getByRole('heading', {name: frozen[0], exact: true}).waitFor();
  await panel(page, 'body').getByText(`"order": ${frozen[0].slice('order-'.length)}`).waitFor();
});

test('a stream that breaks resumes where it was', async (t) => {
  const sockets = [];
  let isBroken = false;
  const relay = createServer((near) => {
    if (isBroken) return near.destroy();
    const far = connect(Number(new URL(ports.web).port), '127.0.0.1');
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}));
    return near.pipe(far).pipe(near);
  });
  const cut = () => sockets.splice(0).forEach((socket) => socket.destroy());
  t.after(() => relay.close() && cut());
  await new Promise((resolve) => relay.listen(0, '127.0.0.1', resolve));
  const page = await show(t, '#/live?topic=relayed', {origin: `http://127.0.0.1:${relay.address().port}`});
  // The browser logs each broken connection.
  page.removeAllListeners('console');
  await page.getByText('listening').waitFor();
  const earlier = await post({topic: 'relayed', body: 'x'});
  await page.getByText(earlier).waitFor();
  isBroken = true;
  cut();
  await page.getByText('not connected').waitFor();
  await page.getByRole('alert').waitFor();
  const meanwhile = await post({topic: 'relayed', body: 'x'});
  isBroken = false;
  await page.getByText(meanwhile).waitFor();
  assert.deepEqual(await keys(page, 'tail'), [meanwhile, earlier]);
  await page.getByRole('alert').waitFor({state: 'detached'});
});

test('half messages keep their order, so a click ends the transaction that it was aimed at', async (t) => {
  const page = await show(t, '#/waiting');
  await page.getByText('No half messages are waiting for a commit or rollback.').waitFor();
  await visit(page, '#/waiting?topic=payments');
  for (const key of ['pay-1', 'pay-2', 'pay-3']) await post({topic: 'payments', body: key, keys: [key], transaction: 'pending'});
  const half = (key) => row(page, 'halves', key);
  const listed = () => rows(page, 'halves').getByRole('link').allInnerTexts();
  await half('pay-3').waitFor();
  const order = await listed();
  // Each transaction check changes the server's order. Here every response does.
  let responses = 0;
  await page.route(/\/transactions\?/, async (route) => {
    const json = await (await route.fetch()).json();
    if ((responses += 1) % 2) json.messages.reverse();
    await route.fulfill({json});
  });
  const flow = traffic(t, {topic: 'payments', everyMs: 200, message: () => ({transaction: 'pending'})});
  await until('two responses have come', async () => {
    assert.deepEqual((await listed()).slice(0, 3), order);
    return responses > 2;
  });
  await half('pay-2').getByRole('button', {name: 'Commit'}).hover();
  const frozen = await listed();
  await newRows(page).waitFor();
  await page.mouse.down();
  await page.mouse.up();
  await confirm(page, 'Commit half message "pay-2"?', 'Commit', 'Committed half message "pay-2".');
  await until('it is delivered', async () => `${await bodies('payments')}` === 'pay-2');
  assert.deepEqual((await listed()).slice(0, frozen.length).filter((key) => key !== 'pay-2'), frozen.filter((key) => key !== 'pay-2'));
  await flow.stop();
  await press(half('pay-1'), 'Roll back');
  await confirm(page, 'Roll back half message "pay-1"?', 'Roll back', 'Rolled back half message "pay-1".');
  await leave(page);
  for (const key of ['pay-1', 'pay-2']) await half(key).waitFor({state: 'detached'});
  await page.unrouteAll({behavior: 'wait'});
  await visit(page, `#/messages/${(await told('timeline?key=pay-2'))[0].id}`);
  await page.locator('.sequence').waitFor();
  assert.deepEqual(await page.locator('.sequence span').allTextContents(), ['half message', 'run', 'committed', 'recorded', 'stored']);
});

test('delayed messages stay in place under the pointer, and are delivered or canceled by name', async (t) => {
  for (const key of ['late-1', 'late-2', 'late-3']) await post({topic: 'reminders', body: key, keys: [key], delay: '3h'});
  const page = await show(t, '#/waiting?topic=reminders');
  const late = (key) => row(page, 'delayed', key);
  await panel(page, 'halves').getByText('No messages match.').waitFor();
  await late('late-1').hover();
  const place = await late('late-1').boundingBox();
  const flow = traffic(t, {topic: 'reminders', message: (n) => (n % 2 ? {delay: '2h'} : {transaction: 'pending'})});
  for (const list of ['halves', 'delayed']) await newRows(panel(page, list)).waitFor();
  await flow.stop();
  assert.deepEqual(await late('late-1').boundingBox(), place);
  await press(late('late-1'), 'Deliver now');
  await confirm(page, 'Deliver delayed message "late-1" now?', 'Deliver now', 'Delivered delayed message "late-1".');
  await press(late('late-2'), 'Cancel');
  await confirm(page, 'Cancel delayed message "late-2"?', 'Cancel delivery', 'Canceled delayed message "late-2".');
  await press(late('late-3'), 'Advance clock');
  await press(page.getByRole('dialog', {name: 'Advance the clock until "late-3" is due?'}), 'Advance the clock');
  await until('the last one is delivered', async () => `${(await bodies('reminders')).filter((body) => body.startsWith('late'))}` === 'late-1,late-3');
  await leave(page);
  for (const key of ['late-1', 'late-2', 'late-3']) await late(key).waitFor({state: 'detached'});
  await page.getByRole('link', {name: /^clock [23] h \d+ min ahead$/}).click();
  await panel(page, 'clock').waitFor();
});

test('a delayed message says where it is stored, and counts down until it is canceled', async (t) => {
  const id = await post({topic: 'called-off', body: 'x', delay: '30h'});
  const page = await show(t, `#/messages/${id}`);
  await panel(page, 'facts').locator('dd').getByText('rmq_sys_wheel_timer', {exact: true}).waitFor();
  await panel(page, 'way').getByText(/^due .*, in /).waitFor();
  await change('POST', `delayed/${id}`, {topic: 'called-off', end: 'cancel'});
  await panel(page, 'way').getByRole('cell', {name: 'delay canceled'}).waitFor();
  assert.equal(await panel(page, 'way').getByText(/^due /).count(), 0);
  await panel(page, 'consumers').getByText('was recalled or canceled').waitFor();
  await visit(page, `#/messages/${await post({topic: 'called-off', body: 'at once'})}`);
  await panel(page, 'body').getByText('at once').waitFor();
  assert.equal(await panel(page, 'facts').getByText('Stored in').count(), 0);
  await visit(page, '#/live');
  await panel(page, 'tail').getByText('listening').waitFor();
  await post({topic: 'called-off', body: 'x', delay: '30h'});
  assert.doesNotMatch(await panel(page, 'tail').getByText(/\bdue /).first().innerText(), /, in /);
});

test('delayed messages have pages', async (t) => {
  await change('POST', 'messages', Array.from({length: 101}, (_, at) => ({topic: 'later', body: 'x', keys: [`later-${at}`], delay: `${60 + at}m`})));
  const page = await show(t, '#/waiting?topic=later');
  await page.getByRole('link', {name: 'Next page'}).click();
  await row(page, 'delayed', 'later-100').waitFor();
  assert.equal(await rows(page, 'delayed').count(), 1);
  await panel(page, 'delayed').getByText(/^\d{3} in all topics$/).waitFor();
});

test('what users wrote is only ever text, and the pages fit in both languages and widths', async (t) => {
  const markup = '<img/src=x/onerror="document.title=1">';
  await kill(await connected(t), 'texts', 'texts', markup);
  await post({topic: 'texts', body: markup, keys: [markup], transaction: 'pending'});
  await post({topic: 'texts', body: markup, keys: [markup], delay: '1h'});
  const [{id}] = (await told('topics/texts/messages')).messages;
  const faults = [];
  for (const look of [LOOKS[0], LOOKS[3]]) {
    const page = await open(look);
    for (const [name, path] of Object.entries({letters: 'letters/texts', detail: `messages?topic=texts&id=${id}`, waiting: 'waiting?topic=texts'})) {
      await visit(page, `#/${path}`);
      await page.getByText(markup).filter({visible: true}).first().waitFor();
      assert.equal(await page.locator('main img').count(), 0);
      faults.push(...await inspect(page, `${look.language}-${look.width}-${name}`));
    }
    await page.context().close();
  }
  assert.deepEqual([faults, complaints], [[], []]);
});
