// The pages of topics, groups and clients, the doctor's findings and the lab, in a real browser and mostly under traffic.

import assert from 'node:assert/strict';
import {readFile} from 'node:fs/promises';
import {after, before, test} from 'node:test';
import {begin, change, client, complaints, end, inspect, open, outside, panel, press, row, send, shoot, told, traffic, until, visit} from './kit.js';

before(() => begin('--slave'));
after(end);

const toast = (page, text) => page.locator('.toast').getByText(text).waitFor();
const style = (element, property) => element.evaluate((node, name) => getComputedStyle(node)[name], property);

/** Waits until the page has loaded a resource twice more, and so was updated at least once. */
async function updated(page, resource) {
  for (let count = 0; count < 2; count += 1) await page.waitForResponse((response) => response.url().includes(`/api/v1/${resource}`));
}

/** Connects a consumer to these groups until the test ends. */
async function consumer(t, groups, id) {
  const member = await client();
  t.after(member.close);
  await member.subscribe(groups, id);
  return member;
}

/** Creates a topic with one queue and this many messages. */
async function fill(topic, messages, settings = {}) {
  await change('PUT', `topics/${topic}`, {queues: 1, ...settings});
  if (messages > 0) await change('POST', 'messages', Array.from({length: messages}, (_, at) => ({topic, body: `${at}`})));
}

const commit = (member, consumerGroup, topic, offset, queueId = '0') => member.call(15, {consumerGroup, topic, queueId, commitOffset: `${offset}`});

const popOrderly = (member, consumerGroup, topic, fields = {}) => member.call(200050, {
  consumerGroup, topic, queueId: '0', maxMsgNums: '1', invisibleTime: '600000', pollTime: '0', bornTime: '0', initMode: '0', order: 'true', ...fields,
});

test('a topic is created, changed, emptied and deleted, and its forms keep their input under traffic', async (t) => {
  await fill('taken', 0);
  traffic(t);
  const page = await open({hash: '#/topics'});
  const dialog = page.getByRole('dialog');
  await press(page, 'Create topic');
  for (const [name, problem] of [['bad name', 'illegal characters'], ['taken', 'Topic "taken" already exists.']]) {
    await dialog.getByLabel('Name').fill(name);
    await press(dialog, 'Create');
    await dialog.getByRole('alert').getByText(problem).waitFor();
  }
  await dialog.getByLabel('Name').fill('parts');
  await dialog.getByLabel('Message type').selectOption('FIFO');
  await dialog.getByLabel('Write queues').fill('');
  await updated(page, 'topics?');
  assert.equal(await dialog.getByLabel('Write queues').inputValue(), '');
  await page.keyboard.type('2');
  await press(dialog, 'Create');
  await toast(page, 'Created topic "parts".');
  await panel(page, 'queues').locator('tbody tr').nth(1).waitFor();
  await panel(page, 'history').waitFor();
  assert.equal((await told('topics/parts')).message_type, 'FIFO');

  const remove = page.getByRole('button', {name: 'Delete topic'});
  assert.notEqual(await style(remove, 'color'), await style(page.getByRole('button', {name: 'Settings'}), 'color'));
  const settingsBox = await page.getByRole('button', {name: 'Settings'}).boundingBox();
  await change('POST', 'messages', [{topic: 'parts', body: 'a'}, {topic: 'parts', body: 'b'}]);
  await page.getByRole('button', {name: 'Empty topic', disabled: false}).waitFor();
  assert.deepEqual(await page.getByRole('button', {name: 'Settings'}).boundingBox(), settingsBox, 'the first message moves no button');
  await press(page, 'Empty topic');
  await page.getByRole('dialog', {name: 'Empty topic "parts"?'}).getByText('2 messages will be deleted.').waitFor();
  await press(dialog, 'Empty topic');
  await toast(page, 'Deleted 2 messages from topic "parts".');
  assert.deepEqual((await told('topics/parts/messages')).messages, []);
  await panel(page, 'messages').getByText('No messages.').waitFor();
  await press(page, 'Settings');
  await dialog.getByLabel('Producers can write').uncheck();
  await press(dialog, 'Save');
  await page.getByText('read-only').waitFor();
  await press(page, 'Settings');
  await dialog.getByLabel('Producers can write').check();
  await press(dialog, 'Save');
  await page.getByText('read-only').waitFor({state: 'detached'});
  await remove.click();
  await dialog.getByText('0 messages will be deleted.').waitFor();
  await press(page.getByRole('dialog', {name: 'Delete topic "parts"?'}), 'Delete topic');
  await toast(page, 'Deleted topic "parts".');
  await row(page, 'topics', 'taken').waitFor();
  assert.equal(await row(page, 'topics', 'parts').count(), 0);
  await page.close();
});

test('the list of topics shows type, groups, lag and the last message, also for a remote cluster', async (t) => {
  await fill('shipments', 201, {message_type: 'FIFO'});
  await fill('unused', 0);
  const member = await consumer(t, {fast: 'shipments', slow: 'shipments'});
  await commit(member, 'fast', 'shipments', 200);
  await commit(member, 'slow', 'shipments', 1);
  for (const origin of [undefined, await outside(t)]) {
    const page = await open({hash: '#/topics', origin});
    const cells = async (topic) => (await row(page, 'topics', topic).locator('td').allTextContents()).map((text) => text.trim());
    await row(page, 'topics', 'shipments').waitFor();
    const [type, groups, , lag, , messages, last] = await cells('shipments');
    assert.deepEqual([type, groups, lag, messages], ['FIFO', '2: fast, slow', '200', '201']);
    assert.match(last, /just now|ago/);
    assert.deepEqual((await cells('unused')).filter((_, at) => [1, 3, 6].includes(at)), ['none', '–', 'none']);
    await visit(page, '#/topics/shipments');
    const figure = (group, text) => row(page, 'readers', group).getByText(text, {exact: true});
    await figure('slow', /^(lagging|stalled|blocked)$/).waitFor();
    assert.notEqual(await style(figure('fast', '1'), 'backgroundColor'), await style(figure('slow', '200'), 'backgroundColor'));
    await page.close();
  }
});

test("an orderly POP shows as its topic's rate, as a lock, and as its consumer's queue", async (t) => {
  await fill('rounds', 1);
  const member = await consumer(t, {runners: 'rounds'});
  const page = await open({hash: '#/topics/rounds?view=lanes'});
  await until('messages go out', async () => {
    // The same attempt gets its message again.
    await popOrderly(member, 'runners', 'rounds', {attemptId: 'a'});
    return panel(page, 'queues').getByText(/\/s in, [\d.,]*[1-9][\d.,]*\/s out/).isVisible();
  });
  await page.locator('.lane').getByText(/locked by desk@1 until \d/).waitFor();
  await visit(page, '#/groups/runners');
  for (const text of [/locked by desk@1 until \d/, 'POP (shares queues)', 'last read: rounds queue 0']) await page.getByText(text).waitFor();
  await page.close();
});

test('a blocked group is not green on any page, and its finding leads to the fix', async (t) => {
  await fill('turns', 2);
  const member = await consumer(t, {takers: 'turns'});
  await popOrderly(member, 'takers', 'turns');
  const page = await open({hash: '#/groups/takers'});
  await page.getByText('oldest pending').first().waitFor();
  await panel(page, 'history').waitFor();
  // The server needs a minute to call a group blocked, which its unit tests cover.
  await page.route(/\/api\/v1\/(groups|topics\/turns$)/, async (route) => {
    const response = await route.fetch();
    await route.fulfill({response, body: (await response.text()).replace(/"health":"\w+"/g, '"health":"blocked"')});
  });
  await until('the doctor has seen the queue twice', async () => (await told('doctor?patience=1ms')).findings.some(({id}) => id === 'ordered-queue-blocked'));
  await page.route('**/api/v1/doctor', (route) => route.continue({url: `${route.request().url()}?patience=1ms`}));
  for (const hash of ['#/groups', '#/topics/turns', '#/groups/takers']) {
    await visit(page, hash);
    await page.locator('.health', {hasText: 'blocked'}).locator('.dot.bad').first().waitFor();
    assert.equal(await page.locator('main .dot.good').count(), 0, hash);
  }
  await panel(page, 'doctor').getByText('has been blocked at offset 0').waitFor();
  assert.deepEqual(await inspect(page, 'blocked'), []);
  assert.match(await page.getByRole('link', {name: 'View the message'}).getAttribute('href'), /^#\/messages\/\w+$/);
  const dialog = page.getByRole('dialog', {name: 'Reset offsets'});
  await page.getByRole('link', {name: 'Skip the message'}).click();
  await press(dialog, 'Cancel');
  await dialog.waitFor({state: 'detached'});
  // Forces a race: the page renders between the click and its navigation.
  await page.getByRole('link', {name: 'Skip the message'}).evaluate(({href}) => history.pushState(null, '', href));
  await Promise.all([page.waitForResponse(/api\/v1\/groups\/takers$/), page.evaluate(() => document.dispatchEvent(new Event('changed')))]);
  await page.evaluate(() => dispatchEvent(new HashChangeEvent('hashchange')));
  await dialog.getByText('1 message will be skipped.').waitFor();
  await page.unrouteAll({behavior: 'ignoreErrors'});
  await press(dialog, 'Reset offsets');
  await dialog.waitFor({state: 'detached'});
  assert.match(page.url(), /#\/groups\/takers$/, 'a reload does not open the dialog again');
  assert.equal((await told('groups/takers')).queues[0].committed, 1);
  await page.close();
});

test('a group shows what is pending; its offsets are reset and restored under traffic; it is disconnected and deleted', async (t) => {
  await send('orders', 1200);
  const member = await consumer(t, {billing: 'orders'}, 'till@1');
  for (const queueId of ['0', '1', '2', '3']) await commit(member, 'billing', 'orders', 290, queueId);
  await send('%DLQ%billing', 7);
  traffic(t);
  const page = await open();
  const dialog = page.getByRole('dialog');
  const billing = row(page, 'groups', 'billing');
  await billing.getByText('40', {exact: true}).waitFor();
  await billing.getByText('7 in DLQ').waitFor();
  assert.equal(await billing.locator('.dot.good').count(), 0);
  await row(page, 'dead', 'billing').locator('.lag').getByText('7', {exact: true}).waitFor();
  const finding = panel(page, 'doctor').locator('tr', {hasText: 'group "billing" has 7 messages in its dead-letter queue'});
  assert.equal(await finding.getByRole('link', {name: 'Review and resend'}).getAttribute('href'), '#/letters/billing');
  await shoot(page, 'groups');
  await finding.getByRole('link', {name: 'Group billing'}).click();

  await press(page, 'Reset offsets');
  await dialog.getByText('1,160 messages will be redelivered.').waitFor();
  await dialog.getByLabel('Timestamp').check();
  await dialog.getByLabel('Skip messages stored before').fill('2100-01-01T00:00');
  await dialog.getByText('40 messages will be skipped.').waitFor();
  await dialog.getByLabel('Offset', {exact: true}).check();
  await dialog.getByLabel('Offset of the next').fill('28');
  await updated(page, 'groups/billing');
  await page.keyboard.type('9');
  await dialog.getByText('4 messages will be redelivered.', {exact: true}).waitFor();
  assert.deepEqual(await inspect(page, 'offsets'), []);
  await dialog.getByLabel('Latest').check();
  await dialog.getByText('40 messages will be skipped.').waitFor();
  await press(dialog, 'Reset offsets');
  await page.getByText('The offsets of group "billing" in topic "orders" were reset.').waitFor();
  await panel(page, 'progress').getByText(/^0 pending/).waitFor();
  await press(page, 'Undo');
  await panel(page, 'progress').getByText(/^40 pending/).waitFor();

  assert.ok(await page.getByRole('button', {name: 'Delete group'}).isDisabled());
  // This consumer never reports its state. The request for it is aborted, so that it cannot delay the disconnect.
  const aborted = page.waitForEvent('requestfailed', (request) => request.url().endsWith('/clients/till%401'));
  await press(page, 'till@1');
  await press(dialog, 'Disconnect');
  await press(page.getByRole('dialog', {name: 'Disconnect consumer "till@1"?'}), 'Disconnect');
  await aborted;
  await page.locator('.health', {hasText: 'no consumer'}).waitFor();
  await page.setViewportSize({width: 420, height: 800});
  await page.getByRole('link', {name: 'Overview'}).click();
  await billing.getByText('no consumer').waitFor();
  await billing.getByRole('link', {name: 'billing'}).click();
  await press(page, 'Delete group');
  await press(page.getByRole('dialog', {name: 'Delete group "billing"?'}), 'Delete group');
  await toast(page, 'Deleted group "billing".');
  assert.equal((await told('groups/billing')).status, 404);
  await page.close();
});

test('groups keep their places under the pointer while their lags change', async (t) => {
  await fill('steady-busy', 0);
  await fill('steady-quiet', 2);
  await consumer(t, {'steady-z': 'steady-quiet', 'steady-b': 'steady-busy'});
  const page = await open({hash: '#/groups?with=steady'});
  const first = row(page, 'groups', 'steady-z');
  await first.hover();
  assert.deepEqual(await panel(page, 'groups').getByRole('link').allInnerTexts(), ['steady-z', 'steady-b'], 'the most pending first');
  const box = await first.boundingBox();
  traffic(t, {topic: 'steady-busy'});
  await consumer(t, {'steady-0': 'steady-busy'}, 'late@1');
  await page.getByRole('button', {name: '1 new'}).waitFor();
  await row(page, 'groups', 'steady-b').getByText(/^\d\d+$/).waitFor();
  assert.deepEqual(await first.boundingBox(), box);
  await page.close();
});

test("a finding opens a topic's settings with the fix filled in", async (t) => {
  await fill('narrow', 0);
  for (const id of ['one@1', 'two@1']) await consumer(t, {crowded: 'narrow'}, id);
  const page = await open({hash: '#/groups/crowded'});
  await page.getByText(/^Doctor: \d notes?$/).click();
  await page.getByRole('link', {name: 'Add queues'}).click();
  await press(page.getByRole('dialog', {name: 'Settings of topic "narrow"'}), 'Save');
  await toast(page, 'Saved the settings of topic "narrow".');
  assert.equal((await told('topics/narrow')).write_queues, 2);
  await page.close();
});

test('clients and their requests hold still under the pointer', async (t) => {
  const member = await consumer(t, {counter: 'taken'}, 'counter@1');
  const page = await open({hash: '#/clients'});
  await panel(page, 'connected').locator('tr', {hasText: 'counter@1'}).getByRole('link', {name: 'counter'}).waitFor();
  await press(page, 'Record');
  const requests = panel(page, 'frames');
  await requests.getByText('No requests yet.').waitFor();
  const request = () => member.call(30, {topic: 'taken', queueId: '0'});
  await until('a request is listed', () => request().then(() => requests.getByText('GET_MAX_OFFSET').count()));
  await requests.getByText('topic=taken').first().waitFor();
  await requests.getByText('SUCCESS').first().waitFor();
  await requests.locator('tbody tr').first().hover();
  const [rows, top] = [await requests.locator('tbody tr').count(), (await requests.boundingBox()).y];
  await consumer(t, {counter: 'taken'}, 'counter@2');
  await panel(page, 'connected').getByRole('button', {name: '1 new'}).waitFor();
  await requests.getByRole('button', {name: /^\d+\+? new$/}).waitFor();
  assert.deepEqual([await requests.locator('tbody tr').count(), (await requests.boundingBox()).y], [rows, top]);
  await press(page, 'Pause');
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, 'Export JSON Lines')]);
  assert.match(await readFile(await download.path(), 'utf8'), /"request":"GET_MAX_OFFSET"/);
  await page.close();
});

test('the lab keeps its input under traffic, and reports what was done', async (t) => {
  traffic(t);
  const page = await open({hash: '#/lab'});
  const advance = page.getByRole('button', {name: 'Advance', exact: true});
  await page.getByText('Nothing is scheduled.').waitFor();
  const box = await advance.boundingBox();
  await page.getByLabel('Advance by').fill('soon');
  await change('POST', 'messages', {topic: 'taken', body: 'later', keys: ['later-1'], delay: '2h'});
  await page.getByText(/^Next due in .*later-1/).waitFor();
  assert.deepEqual(await advance.boundingBox(), box);
  await advance.click();
  await panel(page, 'clock').getByRole('alert').getByText('soon').waitFor();
  await press(page, 'Advance to next delayed message');
  await toast(page, 'Messages delivered: 1.');
  await press(page, 'Freeze clock');
  await page.getByText('frozen').waitFor();
  await press(page, 'Normal speed');
  await page.getByText('frozen').waitFor({state: 'detached'});

  await press(page, 'Broker busy');
  await press(page, 'Inject fault');
  await toast(page, 'Injected fault "busy".');
  assert.equal((await told('faults')).faults.length, 1);
  await press(page, 'Remove fault "busy"');
  await page.getByRole('button', {name: 'Remove fault "busy"'}).waitFor({state: 'detached'});

  await press(panel(page, 'replication'), 'Pause replication');
  await panel(page, 'replication').getByText('Replication is paused.').waitFor();
  assert.equal(await panel(page, 'replication').locator('.dot.good').count(), 0);
  await visit(page, '#/');
  await press(panel(page, 'doctor'), 'Resume replication');
  await toast(page, 'Resumed replication.');
  assert.equal((await told('replication')).master.paused, false);
  assert.deepEqual(complaints, []);
  await page.close();
});
