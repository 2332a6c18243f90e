// The console in a real browser, against a real server: what a person would see and do.

import assert from 'node:assert/strict';
import {readdir, readFile} from 'node:fs/promises';
import {createServer} from 'node:http';
import {connect, createServer as listen} from 'node:net';
import {after, before, test} from 'node:test';
import {gzipSync} from 'node:zlib';
import {
  begin, change, client, complaints, context, end, inspect, open, outside, panel, ports, press, row, send, shoot, stop, told, until, visit, weight,
} from './kit.js';
import {said} from './said.js';

before(() => begin());
after(end);

/** Presses a button, and returns the file that it saves. */
async function saved(page, name) {
  const [download] = await Promise.all([page.waitForEvent('download'), press(page, name)]);
  return readFile(await download.path(), 'utf8');
}

test('an empty server shows how to connect', async () => {
  const page = await open();
  await page.getByRole('heading', {name: 'Ready. Nothing has been sent yet.'}).waitFor();
  await page.getByRole('button', {name: `NAMESRV_ADDR=${ports.namesrv} copy`}).click();
  await page.getByText('copied').waitFor();
  assert.equal(await page.evaluate(() => navigator.clipboard.readText()), `NAMESRV_ADDR=${ports.namesrv}`);
  await page.getByRole('tab', {name: 'Java'}).focus();
  await page.keyboard.press('ArrowRight');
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

test('every text that is said has a Chinese one, and every module is preloaded', async () => {
  const folder = new URL('../../ui/', import.meta.url);
  const {chinese} = await import(new URL('chinese.js', folder));
  const modules = (await readdir(folder)).filter((name) => name.endsWith('.js') && !['chinese.js', 'words.js'].includes(name));
  // And every module is asked for at once, not when another one names it.
  const index = await readFile(new URL('index.html', folder), 'utf8');
  for (const name of modules) assert.ok(index.includes(`href="/${name}"`) || name === 'start.js', `${name} is not preloaded`);
  const texts = await Promise.all(modules.map(async (name) => said(await readFile(new URL(name, folder), 'utf8'))));
  assert.deepEqual([...new Set(texts.flat())].sort(), Object.keys(chinese).sort());
  for (const [english, other] of Object.entries(chinese)) {
    const values = (text) => [...text.matchAll(/\{\d\}/g)].map(String).sort();
    assert.deepEqual(values(other), values(english), english);
  }
});

test('every text stands out from its ground, by day and by night', async () => {
  const css = await readFile(new URL('../../ui/style.css', import.meta.url), 'utf8');
  const colours = Object.fromEntries([...css.matchAll(/--([a-z-]+): light-dark\((#\w{6}), (#\w{6})\)/g)]
    .map(([, name, ...both]) => [name, both]));
  const luminance = (colour) => [0.2126, 0.7152, 0.0722].reduce((sum, weight, at) => {
    const part = parseInt(colour.slice(1 + 2 * at, 3 + 2 * at), 16) / 255;
    return sum + weight * (part <= 0.03928 ? part / 12.92 : ((part + 0.055) / 1.055) ** 2.4);
  }, 0);
  const plain = ['text', 'soft', 'faint', 'link'].flatMap((name) => ['ground', 'sheet', 'raised'].map((ground) => [name, ground]));
  const badges = ['good', 'warn', 'bad', 'info'].map((name) => [name, `${name}-ground`]);
  for (const [name, ground] of [...plain, ...badges]) {
    for (const at of [0, 1]) {
      const [low, high] = [luminance(colours[name][at]), luminance(colours[ground][at])].sort((a, b) => a - b);
      const contrast = (high + 0.05) / (low + 0.05);
      assert.ok(contrast >= 4.5, `${name} on ${ground} has a contrast of ${contrast.toFixed(2)} ${at ? 'by night' : 'by day'}`);
    }
  }
});

test('messages appear without a reload, and one search finds everything', async () => {
  const page = await open({scheme: 'dark'});
  await send('orders', 1200);
  await send('invoices', 300);
  const orders = row(page, 'topics', 'orders');
  await orders.getByText('1,200', {exact: true}).waitFor();
  await row(page, 'topics', 'invoices').getByText('300', {exact: true}).waitFor();
  assert.equal(await page.getByText('Nothing has been sent yet').count(), 0);
  await page.getByText(/^\d notes? of the doctor$/).click();
  await page.getByText(/^no group has read the .* so far/).first().waitFor();

  await page.keyboard.press('/');
  await page.keyboard.type('ord');
  await row(page, 'topics', 'invoices').waitFor({state: 'detached'});
  await panel(page, 'topics').getByText('1 of 2').waitFor();
  await page.getByText('No message that can still be read has this id or key.').waitFor();
  await page.keyboard.press('Escape');
  await row(page, 'topics', 'invoices').waitFor();

  await panel(page, 'topics').getByRole('button', {name: 'Messages'}).click();
  await panel(page, 'topics').locator('table[aria-busy="false"]').waitFor();
  assert.match(await panel(page, 'topics').locator('tbody tr').first().innerText(), /orders/);
  await shoot(page, 'messages-dark');
  await orders.getByRole('link').focus();
  await page.keyboard.press('Enter');
  await panel(page, 'queues').locator('tbody tr').first().waitFor();
  const counts = await panel(page, 'queues').locator('tbody td:nth-child(4)').allInnerTexts();
  assert.equal(counts.reduce((sum, text) => sum + Number(text.replaceAll(',', '')), 0), 1200);
  // The newest come first, and more on request.
  const listed = panel(page, 'messages').locator('tbody tr');
  await listed.first().waitFor();
  assert.equal(await listed.count(), 50);
  await page.getByRole('button', {name: 'Look further back'}).click();
  await listed.nth(99).waitFor();
  await page.keyboard.press('Escape');
  await page.locator('h2', {hasText: 'orders'}).click();
  await page.keyboard.press('g');
  await page.keyboard.press('o');
  // What load generators send counts as what it is, in every figure.
  await send('BenchmarkTest', 20);
  await page.locator('.tile', {hasText: 'In'}).getByText('1,520 since start').waitFor();
  await page.locator('.tile', {hasText: 'Messages'}).getByText('1,520', {exact: true}).waitFor();
  await page.close();
});

test('a topic is made, changed, written to, and deleted', async () => {
  const page = await open({scheme: 'light'});
  await page.getByRole('button', {name: 'New topic'}).click();
  await page.getByLabel('Name', {exact: true}).fill('bad name');
  await page.getByRole('button', {name: 'Make it'}).click();
  await page.getByRole('dialog').getByRole('alert').waitFor();
  await page.getByLabel('Name', {exact: true}).fill('orders');
  await page.getByRole('button', {name: 'Make it'}).click();
  await page.getByRole('dialog').getByText('There is such a topic already.').waitFor();
  await page.getByLabel('Name', {exact: true}).fill('parts');
  await page.getByLabel('Queues that producers write to').fill('2');
  await page.getByLabel('Type of its messages').selectOption('FIFO');
  await shoot(page, 'new-topic');
  await page.getByRole('button', {name: 'Make it'}).click();
  await panel(page, 'queues').locator('tbody tr').nth(1).waitFor();
  assert.equal((await told('topics/parts')).message_type, 'FIFO');
  await page.getByRole('button', {name: 'Settings'}).click();
  await page.getByLabel('Producers may write').uncheck();
  await page.getByRole('button', {name: 'Save'}).click();
  await page.getByText('read only').waitFor();
  await page.getByRole('button', {name: 'Settings'}).click();
  await page.getByLabel('Producers may write').check();
  await page.getByRole('button', {name: 'Save'}).click();

  await page.getByRole('button', {name: 'Send a message'}).click();
  await page.getByRole('dialog').getByLabel('Body').fill('{"part": 7}');
  await page.getByRole('dialog').getByLabel('Tag').fill('new');
  await page.getByLabel('Properties, one').fill('colour=red');
  await page.getByRole('button', {name: 'Send', exact: true}).click();
  await page.getByRole('status').getByRole('link').click();
  const body = page.getByRole('tabpanel').first();
  await body.getByText('"part": 7').waitFor();
  await panel(page, 'facts').getByText('red', {exact: true}).waitFor();
  await page.getByRole('tab', {name: 'Bytes'}).click();
  await body.getByText('7b 22 70 61 72 74').waitFor();
  await shoot(page, 'message');
  // Once more, with another body.
  await page.getByRole('button', {name: 'Send it again'}).click();
  await page.getByRole('dialog').getByLabel('Body').fill('again');
  await page.getByRole('button', {name: 'Send', exact: true}).click();
  await page.getByRole('status').waitFor();
  const {messages} = await told('topics/parts/messages');
  assert.deepEqual(messages.map(({body, tag, properties}) => [body, tag, properties.colour]), [['{"part": 7}', 'new', 'red'], ['again', 'new', 'red']]);
  await page.keyboard.press('Escape');
  await page.getByLabel('With the message of this id').fill(messages[1].id);
  await page.keyboard.press('Tab');
  const differences = panel(page, 'compare').locator('tbody tr');
  await differences.nth(1).waitFor();
  assert.deepEqual(await differences.allInnerTexts(), ['$.part\t7\tmissing', 'Body, line 1\tmissing\tagain']);
  await shoot(page, 'compare');
  await panel(page, 'facts').getByRole('link', {name: 'parts'}).click();
  await page.getByLabel('In a JSON body').fill('part=7');
  await page.getByRole('button', {name: 'Look'}).click();
  await panel(page, 'messages').getByText('again', {exact: true}).waitFor({state: 'detached'});
  await panel(page, 'messages').getByText('{"part": 7}').waitFor();
  await page.getByRole('button', {name: 'Empty'}).click();
  await page.getByRole('dialog').getByText('Its 2 messages are deleted.').waitFor();
  await page.getByRole('dialog').getByRole('button', {name: 'Empty'}).click();
  await panel(page, 'messages').getByText('None.').waitFor();
  assert.deepEqual((await told('topics/parts/messages')).messages, []);
  await page.getByRole('button', {name: 'Delete'}).click();
  await page.getByRole('dialog').getByText('Its 0 messages go with it.').waitFor();
  await page.getByRole('dialog').getByRole('button', {name: 'Delete'}).click();
  await row(page, 'topics', 'orders').waitFor();
  await row(page, 'topics', 'parts').waitFor({state: 'detached'});
  await panel(page, 'recent').getByText('Topic parts was deleted.').waitFor();
  await page.close();
});

test('queues are lanes, and what is in two of them has no order', async () => {
  const page = await open({hash: '#/topics/steps', scheme: 'light'});
  for (const body of ['made', 'paid', 'sent']) await change('POST', 'messages', {topic: 'steps', body, keys: ['order-1'], tag: body, sharding_key: 'order-1'});
  await panel(page, 'messages').locator('tbody tr').nth(2).waitFor();
  await page.getByRole('link', {name: 'By queue'}).click();
  const lanes = panel(page, 'messages').locator('.lane');
  await lanes.getByRole('link').nth(2).waitFor();
  assert.deepEqual([await lanes.count(), await lanes.getByRole('link').allInnerTexts()], [1, ['order-1 made', 'order-1 paid', 'order-1 sent']]);
  assert.equal(await page.getByText('are not ordered').count(), 0);
  // As a producer does that sends round robin.
  for (let at = 0; at < 4; at += 1) await change('POST', 'messages', {topic: 'steps', body: `${at}`, keys: ['order-2'], queue_id: at});
  await page.getByText(/^Key "order-2" is in \d queues, so its messages are not ordered\.$/).waitFor();
  for (let at = 0; at < 4; at += 1) await change('POST', 'messages', {topic: 'steps', body: `${at}`, keys: ['order-3'], queue_id: at, properties: {city: 'Ulm'}});
  for (const key of ['order-2', 'order-3']) await page.getByText(new RegExp(`^${key}: queues \\d, \\d`)).waitFor();
  await shoot(page, 'lanes');
  // The code for the same message has its producer's properties, and not the broker's.
  await lanes.getByRole('link', {name: 'order-3'}).first().click();
  assert.deepEqual((await page.getByRole('tabpanel', {name: 'Java'}).innerText()).match(/putUser.*/g), ['putUserProperty("city", "Ulm");']);
  await change('DELETE', 'topics/steps');
  await page.close();
});

test('groups show their lag, those who are behind first, and go on where they are told', async () => {
  const page = await open({scheme: 'light'});
  const broker = await client();
  await broker.subscribe({billing: 'orders', archive: 'invoices'});
  for (const queueId of ['0', '1', '2', '3']) {
    await broker.call(15, {consumerGroup: 'billing', topic: 'orders', queueId, commitOffset: '290'});
    await broker.call(15, {consumerGroup: 'archive', topic: 'invoices', queueId, commitOffset: '75'});
  }
  await send('%DLQ%billing', 7);
  const billing = row(page, 'groups', 'billing');
  await billing.getByText('40', {exact: true}).waitFor();
  await billing.getByText('7 dead').waitFor();
  await page.reload();
  await panel(page, 'doctor').getByText('billing has given up 7 messages').waitFor();
  assert.match(await panel(page, 'groups').locator('tbody tr').first().innerText(), /billing/);
  await row(page, 'dead', 'billing').locator('.lag').getByText('7', {exact: true}).waitFor();
  await page.locator('.tile', {hasText: 'Outstanding'}).getByText('1 group is behind').waitFor();
  await shoot(page, 'groups');

  await billing.getByRole('link').click();
  await panel(page, 'clients').getByText('desk@1').waitFor();
  await page.getByRole('button', {name: 'Reset offsets'}).click();
  const question = page.getByRole('dialog', {name: 'Where is billing to go on?'});
  await question.getByText('1,160 messages come again.').waitFor();
  await question.getByLabel('After the last message').check();
  await question.getByText('40 messages are skipped.').waitFor();
  await shoot(page, 'offsets');
  await question.getByRole('button', {name: 'Go on there'}).click();
  await panel(page, 'progress').getByText('0 outstanding', {exact: true}).waitFor();
  await page.getByRole('button', {name: 'Undo'}).click();
  await panel(page, 'progress').getByText('40 outstanding', {exact: true}).waitFor();

  await page.getByRole('img', {name: 'online', exact: true}).waitFor();
  await panel(page, 'clients').getByText('desk@1').click();
  await page.getByRole('button', {name: 'Disconnect it'}).click();
  await page.getByRole('img', {name: 'offline', exact: true}).waitFor();
  await page.setViewportSize({width: 420, height: 800});
  await page.getByRole('link', {name: 'Overview'}).click();
  await billing.getByText('offline', {exact: true}).filter({visible: true}).waitFor();
  await shoot(page, 'offline-narrow');
  await page.close();
});

test('dead letters are looked at, sent to whom one says, and set aside', async () => {
  const page = await open({hash: '#/letters/archive', scheme: 'light'});
  await page.getByText('No group has given up on a message.').waitFor();
  // The first message of the log is given up; the seven of billing came from nowhere.
  const desk = await client();
  await desk.call(36, {offset: '0', group: 'archive', delayLevel: '-1'});
  await page.getByText('1 open of 1').waitFor();
  // It asks before it sends, and says who gets the letter once more; who says no has sent nothing.
  const question = (name) => page.getByRole('dialog', {name});
  const archived = question('Send the open letter of archive again?');
  await page.getByRole('button', {name: 'Send again'}).click();
  await archived.getByText('1 came from orders. Sent there, these groups get them once more: billing.').waitFor();
  await shoot(page, 'question');
  await archived.getByRole('button', {name: 'Cancel'}).click();
  await archived.waitFor({state: 'detached'});
  await page.setViewportSize({width: 390, height: 800});
  await page.getByRole('button', {name: 'Send again'}).click();
  await archived.getByRole('button', {name: 'Send to archive only'}).waitFor();
  await shoot(page, 'question-narrow');
  await archived.getByRole('button', {name: 'Send to archive only'}).click();
  await archived.waitFor({state: 'detached'});
  await page.getByText('0 open of 1').waitFor();
  assert.equal((await told('groups/archive')).retrying, 1);
  await page.goto(`${ports.web}/#/letters/billing`);
  await page.setViewportSize({width: 1280, height: 800});
  await page.getByRole('button', {name: 'Send again'}).click();
  await question('Send the 7 open letters of billing again?').getByText('7 without a topic of origin can go to billing only.').waitFor();
  await question('Send the 7 open letters of billing again?').getByRole('button', {name: 'Cancel'}).click();
  // Only some of them, which stay open.
  await page.getByLabel('Properties, by SQL92').fill('1 = 1');
  await page.getByRole('button', {name: 'Look'}).click();
  await page.getByRole('button', {name: 'Send those looked for'}).click();
  const some = question('Send the open letters that this search finds?');
  await some.getByRole('button', {name: 'Send to billing only'}).click();
  await some.getByText('7 were sent again.').waitFor();
  await some.getByRole('button', {name: 'Close'}).click();
  await page.getByRole('button', {name: 'Set aside'}).click();
  await question('Set the 7 open letters of billing aside?').getByRole('button', {name: 'Set aside'}).click();
  await page.getByText('0 open of 7').waitFor();
  await shoot(page, 'letters');
  desk.close();
  await page.close();
});

test('a message is found by its key, and its steps come as they happen', async () => {
  const page = await open({scheme: 'light'});
  const broker = await client();
  const sent = (queueId, properties) => broker.call(10, {
    producerGroup: 'desk', topic: 'parcels', defaultTopic: 'TBW102', defaultTopicQueueNums: '4', queueId, sysFlag: '0',
    bornTimestamp: String(Date.now()), flag: '0', properties, reconsumeTimes: '0', unitMode: 'false', batch: 'false',
  }, 'hello');
  await page.getByLabel('Find topics').fill('parcel-7');
  await page.getByText('No message that can still be read has this id or key.').waitFor();
  await sent('2', 'KEYS\u0001parcel-7\u0002');
  const steps = panel(page, 'found').locator('tbody tr');
  await steps.nth(1).getByText('parcels, queue 2 at 0').waitFor();
  await panel(page, 'found').getByText('hello').waitFor();
  await broker.subscribe({shipping: 'parcels'});
  await broker.call(15, {consumerGroup: 'shipping', topic: 'parcels', queueId: '2', commitOffset: '1'});
  await steps.nth(2).getByText('shipping').waitFor();
  assert.deepEqual(await steps.locator('.badge').allInnerTexts(), ['sent', 'stored', 'offset passed']);

  await sent('1', 'KEYS\u0001parcel-8\u0002DELAY\u000118\u0002');
  await page.getByLabel('Find topics').fill('parcel-8');
  await steps.nth(1).getByText(/due .*, in 1 h 59 min|due .*, in 2 h 0 min/).waitFor();
  await shoot(page, 'timeline');
  broker.close();
  await page.close();
});

test('what happens is told as it happens', async () => {
  const page = await open({hash: '#/live', scheme: 'light'});
  const lines = panel(page, 'tail').locator('tbody tr');
  await page.getByText('listening').waitFor();
  await change('POST', 'messages', {topic: 'payments', body: 'live', keys: ['live-1']});
  await lines.first().getByText('stored').waitFor();
  await shoot(page, 'live');
  await lines.first().getByRole('link', {name: /^[0-9A-F]{32}$/}).click();
  await panel(page, 'body').getByText('live', {exact: true}).waitFor();
  await change('DELETE', 'topics/payments');
  await page.close();
});

test('what waits is decided by hand, or by the clock', async () => {
  const page = await open({hash: '#/waiting', scheme: 'light'});
  await panel(page, 'halves').getByText('Every producer has decided').waitFor();
  await change('POST', 'messages', {topic: 'payments', body: 'one', keys: ['pay-1'], transaction: 'pending'});
  await change('POST', 'messages', {topic: 'payments', body: 'two', keys: ['pay-2'], transaction: 'pending'});
  const half = (key) => row(page, 'halves', key);
  await shoot(page, 'waiting');
  await half('pay-1').getByRole('button', {name: 'Commit'}).click();
  await half('pay-1').waitFor({state: 'detached'});
  await half('pay-2').getByRole('button', {name: 'Roll back'}).click();
  await press(page.getByRole('dialog', {name: 'Roll back pay-2?'}), 'Roll back');
  await half('pay-2').waitFor({state: 'detached'});
  const bodies = async () => (await told('topics/payments/messages')).messages.map(({body}) => body);
  assert.deepEqual(await bodies(), ['one']);
  const {messages: [{id}]} = await told('topics/payments/messages');
  const way = await open({hash: `#/messages/${id}`, scheme: 'light'});
  await way.locator('.sequence').waitFor();
  assert.deepEqual(await way.locator('.sequence span').allTextContents(), ['half', 'begins', 'committed', 'noted', 'stored']);
  await shoot(way, 'transaction');
  await way.close();
  for (const key of ['pay-4', 'pay-5']) await change('POST', 'messages', {topic: 'payments', body: key, keys: [key], delay: '2h'});
  await row(page, 'delayed', 'pay-4').getByRole('button', {name: 'Deliver now'}).click();
  await row(page, 'delayed', 'pay-4').waitFor({state: 'detached'});
  await row(page, 'delayed', 'pay-5').getByRole('button', {name: 'Cancel'}).click();
  await page.getByRole('dialog', {name: 'Cancel pay-5?'}).getByRole('button', {name: 'Never deliver it'}).click();
  await row(page, 'delayed', 'pay-5').waitFor({state: 'detached'});
  await change('POST', 'messages', {topic: 'payments', body: 'later', keys: ['pay-3'], delay: '3h'});
  await row(page, 'delayed', 'pay-3').getByRole('button', {name: 'Go there'}).click();
  await row(page, 'delayed', 'pay-3').waitFor({state: 'detached'});
  assert.deepEqual(await bodies(), ['one', 'pay-4', 'later']);
  await page.getByText(/^clock [23] h \d+ min ahead$/).click();
  await page.getByRole('button', {name: 'Stand still'}).click();
  await page.getByText('stands still').waitFor();
  await page.getByRole('button', {name: 'Run as usual'}).click();
  await page.getByText('stands still').waitFor({state: 'detached'});
  await page.getByLabel('Let pass').fill('soon');
  await page.getByRole('button', {name: 'Go', exact: true}).click();
  await panel(page, 'clock').getByRole('alert').waitFor();

  await page.getByRole('button', {name: 'busy', exact: true}).click();
  await page.getByRole('button', {name: 'Add fault'}).click();
  await page.getByRole('button', {name: 'Remove busy'}).waitFor();
  assert.equal((await told('faults')).faults.length, 1);
  await page.getByRole('button', {name: 'Remove busy'}).click();
  await page.getByRole('button', {name: 'Remove busy'}).waitFor({state: 'detached'});
  await visit(page, '#/clients');
  await page.getByRole('button', {name: 'Listen'}).click();
  const desk = await client();
  await panel(page, 'frames').getByText('Nothing so far.').waitFor();
  await desk.subscribe({counter: 'orders'});
  await panel(page, 'connected').locator('tr', {hasText: 'desk@1'}).getByRole('link', {name: 'counter'}).waitFor();
  const asked = panel(page, 'frames').getByText('GET_MAX_OFFSET');
  await until('a request is listed', () => desk.call(30, {topic: 'orders', queueId: '0'}).then(() => asked.count()));
  await panel(page, 'frames').getByText('topic=orders').first().waitFor();
  await panel(page, 'frames').getByText('SUCCESS').first().waitFor();
  await press(page, 'Pause');
  assert.match(await saved(page, /^Save these/), /"request":"GET_MAX_OFFSET"/);
  desk.close();
  await page.close();
});

test('what others have written is only ever text', async () => {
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

test('keys lead to the pages, a chosen theme stays, and all of it is light to load', async () => {
  const page = await open({language: 'en-US', scheme: 'light'});
  await page.locator('.chart canvas').waitFor();
  for (const [key, name] of Object.entries({t: 'Topics', g: 'Groups', d: 'Dead letters', c: 'Clients', m: 'Messages', o: 'Overview'})) {
    await page.keyboard.type(`g${key}`);
    await page.locator('nav [aria-current]', {hasText: name}).waitFor();
  }
  await page.keyboard.type('?');
  await press(page.getByRole('dialog', {name: 'Keyboard'}), 'Close');
  await press(page, 'Light or dark');
  await press(page, '中文');
  await page.locator('html[data-theme="dark"][lang="zh-CN"]').waitFor();
  assert.ok((await weight()).packed <= 200_000);
  await page.context().close();
});

test('all topics are searched as one, and a body is shown as what it is', async () => {
  const bodies = {packed: gzipSync('{"id": 9007199254740993, "a": {"b": {"deep": true}}}'), gbk: Buffer.from('b6a9b5a5', 'hex')};
  for (const [topic, body] of Object.entries(bodies)) await change('POST', 'messages', {topic, tag: 'odd', body: body.toString('base64'), body_encoding: 'base64'});
  const page = await open({hash: '#/messages?tag=odd'});
  const first = panel(page, 'messages').locator('tbody tr').first();
  await first.getByText('gbk').waitFor();
  await first.getByRole('link').first().click();
  await panel(page, 'body').getByText('订单').waitFor();
  await panel(page, 'body').getByText('4 B, GB18030').waitFor();
  await page.goBack();
  await page.getByRole('link', {name: 'Oldest first'}).click();
  await first.getByText('packed').waitFor();
  await first.getByRole('link').first().click();
  await panel(page, 'body').getByText('"id": 9007199254740993').waitFor();
  assert.equal(await page.getByText('"deep"').count(), 0);
  await page.getByText('"b": {1}').click();
  await page.getByText('"deep": true').waitFor();
  await page.close();
});

test('a long list goes on as one scrolls, and is exported or sent again to its end', async () => {
  await send('%DLQ%counter', 1100);
  const page = await open({hash: '#/letters/counter?sql=1%3D1'});
  assert.equal(new Set((await saved(page, 'Export as JSON lines')).trim().split('\n')).size, 1100);
  assert.match(await saved(page, 'Export as CSV'), /^\uFEFF"id","offset_id"/);
  await press(page, 'Send those looked for');
  await press(page, 'Send to counter only');
  await page.getByText('1,100 were sent again.').waitFor();
  await press(page, 'Close');
  await press(page, 'Send again');
  await press(page, 'Send to counter only');
  await page.getByText('0 open of 1,100', {exact: true}).waitFor();
  assert.equal((await told('topics/%25RETRY%25counter')).messages, 2200);
  await send('long', 300);
  await visit(page, '#/topics/long');
  await press(page, 'Look further back');
  await page.waitForFunction(() => {
    scrollTo(0, 1e9);
    return !document.querySelector('button.later');
  });
  await page.keyboard.press('End');
  await page.getByText('0 at 0', {exact: true}).waitFor();
  assert.equal(await panel(page, 'messages').locator('tbody tr:not(.room)').count(), 150, 'of 300');
  await page.close();
});

test('what waits has pages', async () => {
  await change('POST', 'messages', Array.from({length: 101}, (_, at) => ({topic: 'later', body: 'x', keys: [`later-${at}`], delay: `${60 + at}m`})));
  const page = await open({hash: '#/waiting?topic=later'});
  await page.getByRole('link', {name: 'Later ones'}).click();
  await row(page, 'delayed', 'later-100').waitFor();
  assert.equal(await panel(page, 'delayed').locator('tbody tr').count(), 1);
  await page.close();
});

test('what an orderly pop takes is a rate of its topic, a lock, and a queue of its member', async () => {
  await change('PUT', 'topics/turns', {queues: 1});
  await change('POST', 'messages', {topic: 'turns', body: 'first'});
  const desk = await client();
  await desk.subscribe({takers: 'turns'});
  const page = await open({hash: '#/topics/turns?view=lanes'});
  await until('messages go out', async () => {
    // The same attempt gets its message again.
    await desk.call(200050, {
      consumerGroup: 'takers', topic: 'turns', queueId: '0', maxMsgNums: '1', invisibleTime: '600000', pollTime: '0', bornTime: '0', initMode: '0',
      order: 'true', attemptId: 'a',
    });
    return panel(page, 'queues').getByText(/\/s in, [\d.]*[1-9][\d.]*\/s out/).isVisible();
  });
  await page.locator('.lane').getByText(/in order, by desk@1 until \d/).waitFor();
  await shoot(page, 'pop-lanes');
  await visit(page, '#/groups/takers');
  for (const text of ['in order, by desk@1', 'pops, so it', 'last read turns, queue 0']) await page.getByText(text).waitFor();
  await shoot(page, 'pop-group');
  desk.close();
  await page.close();
});

test('the last minute begins before the page is opened, and a tab that comes back has nothing twice', async () => {
  await change('PUT', 'topics/earlier', {});
  const page = await open();
  const news = (topic) => panel(page, 'recent').getByText(`Topic ${topic} is new.`);
  const hide = (value) => page.evaluate((value) => {
    Object.defineProperty(document, 'hidden', {value, configurable: true});
    document.dispatchEvent(new Event('visibilitychange'));
  }, value);
  await news('earlier').waitFor();
  await hide(true);
  await change('PUT', 'topics/meanwhile', {});
  await hide(false);
  await news('meanwhile').waitFor();
  assert.equal(await news('earlier').count(), 1);
  await shoot(page, 'last-minute');
  await page.close();
});

test('a stream that breaks goes on where it was', async (t) => {
  const sockets = [];
  let isBroken = false;
  const relay = listen((near) => {
    if (isBroken) return near.destroy();
    const far = connect(Number(new URL(ports.web).port), '127.0.0.1');
    for (const socket of [near, far]) sockets.push(socket.on('error', () => {}));
    return near.pipe(far).pipe(near);
  });
  const cut = () => sockets.splice(0).forEach((socket) => socket.destroy());
  t.after(() => relay.close() && cut());
  await new Promise((resolve) => relay.listen(0, '127.0.0.1', resolve));
  const page = await open({origin: `http://127.0.0.1:${relay.address().port}`, hash: '#/live?topic=relayed'});
  // The browser notes each broken connection.
  page.removeAllListeners('console');
  const sent = async () => (await change('POST', 'messages', {topic: 'relayed', body: 'x'})).messages[0].id;
  await page.getByText('listening').waitFor();
  const earlier = await sent();
  await page.getByText(earlier).waitFor();
  isBroken = true;
  cut();
  await page.getByText('not connected').waitFor();
  await page.getByRole('alert').waitFor();
  const meanwhile = await sent();
  isBroken = false;
  await page.getByText(meanwhile).waitFor();
  assert.deepEqual(await panel(page, 'tail').locator('tbody code').allInnerTexts(), [meanwhile, earlier]);
  await page.getByRole('alert').waitFor({state: 'detached'});
  await page.close();
});

test('a cluster elsewhere has the same pages, but for what its brokers do not tell', async (t) => {
  const page = await context.newPage();
  page.on('pageerror', (error) => complaints.push(error.message));
  await page.goto(await outside(t));
  await page.getByText('This cluster is asked from outside.').waitFor();
  assert.deepEqual(await page.locator('nav a').allTextContents(), ['Overview', 'Topics', 'Groups', 'Messages', 'Dead letters']);
  await send('from-outside', 3);
  await row(page, 'topics', 'from-outside').getByText('3', {exact: true}).waitFor();
  await row(page, 'topics', 'from-outside').getByRole('link').click();
  await panel(page, 'messages').locator('tbody tr').nth(2).waitFor();
  await shoot(page, 'outside');
  await visit(page, '#/messages');
  assert.equal(await page.getByLabel('Topic', {exact: true}).inputValue(), 'orders', 'the fullest');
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

test('nothing went wrong in the page, and a stopped server is said to be stopped', async () => {
  const page = await open();
  assert.deepEqual(complaints, []);
  assert.equal(await stop(), 0, 'the server stops clean while pages listen');
  await page.getByRole('alert').getByText('The server does not answer').waitFor();
  await shoot(page, 'stopped');
  await page.close();
});
