// Everything that the console can change, done in a browser and seen by Apache's Java clients (Clients.java); then every page with
// what these clients have left on it, in each language and theme.

import assert from 'node:assert/strict';
import {spawn} from 'node:child_process';
import {once} from 'node:events';
import {createInterface} from 'node:readline';
import {after, before, test} from 'node:test';
import {fileURLToPath} from 'node:url';
import {begin, change, complaints, end, inspect, LIMIT_MS, LOOKS, open, panel, ports, press, row, told, until, visit} from './kit.js';

let clients;
let output;
let page;
/** Lines of the clients that no test has taken yet, by their first word. */
const lines = {};

async function take(word, count) {
  const signal = AbortSignal.timeout(LIMIT_MS);
  while ((lines[word] ??= []).length < count) await once(output, 'line', {signal}).catch(() => assert.fail(`${word} has only [${lines[word]}]`));
  return lines[word].splice(0, count);
}

/** Has the clients do something, and checks their answer. */
async function java(command, wanted = /OK$/) {
  clients.stdin.write(`${command}\n`);
  assert.match((await take('=', 1))[0], wanted, command);
}

/** Checks that these bodies are the next ones that a group gets. */
const gets = async (group, ...bodies) => assert.deepEqual(await take(group, bodies.length), bodies);

/** Makes a topic of one queue, and a consumer of it. */
async function reader(group, topic, how = 'consume') {
  await change('PUT', `topics/${topic}`, {queues: 1});
  await java(`${how} ${group} ${topic} ${ports.broker}`);
}

/** Moves the pointer and the focus away, because lists freeze under them. */
async function leave() {
  await page.mouse.move(0, 0);
  await page.evaluate(() => document.activeElement.blur());
}

/** Presses a button, fills in the dialog that it opens, and confirms. */
async function answer(opener, confirm, fill = () => {}, within = page) {
  await press(within, opener);
  const dialog = page.getByRole('dialog');
  await fill(dialog);
  await press(dialog, confirm);
  if (confirm === 'Send') {
    await dialog.getByText(/^Sent message/).waitFor();
    await press(dialog, 'Close');
  }
  await dialog.waitFor({state: 'detached'});
  await leave();
}

/** Presses a button, and waits until the server has done it. */
async function order(name, within = page) {
  const [done] = await Promise.all([page.waitForResponse((response) => response.request().method() !== 'GET'), press(within, name)]);
  assert.equal(done.status(), 200, name);
  await leave();
}

const idOf = async (key) => (await told(`timeline?key=${key}`))[0].id;

before(async () => {
  // No producer is asked about a transaction unless a test says so.
  await begin('--slave', '--set', 'brokerRole=SYNC_MASTER', '--set', 'transactionTimeOut=86400000');
  clients = spawn(fileURLToPath(new URL('clients.sh', import.meta.url)), [ports.namesrv], {stdio: ['pipe', 'pipe', 'inherit']});
  output = createInterface(clients.stdout).on('line', (line) => {
    const [word, ...rest] = line.split(' ');
    (lines[word] ??= []).push(rest.join(' '));
  });
  await Promise.race([once(output, 'line'), once(clients, 'exit')]);
  await gets('=', 'ready');
  page = await open();
});

after(async () => {
  clients?.stdin.end();
  await end();
});

test('a topic is created, changed, emptied, written to and deleted', async () => {
  await answer('Create topic', 'Create', async (dialog) => {
    await dialog.getByLabel('Name').fill('parts');
    await dialog.getByLabel('Queues').fill('1');
  });
  await java('queues parts', /^1$/);
  await java('send parts emptied');
  await answer('Empty topic', 'Empty topic');
  await answer('Send a message', 'Send', async (dialog) => {
    await dialog.getByLabel('Body').fill('typed');
    await dialog.getByLabel('Delay').fill('soon');
    await press(dialog, 'Send');
    await dialog.getByText(/^delay: invalid duration "soon"/).waitFor();
    await dialog.getByLabel('Delay').clear();
  });
  await java('consume stock parts');
  await gets('stock', 'typed');
  await java('stop stock');
  await answer('Settings', 'Save', (dialog) => dialog.getByLabel('Queues').fill('3'));
  await java('queues parts', /^3$/);
  await answer('Delete topic', 'Delete topic');
  await java('queues parts', /No topic route info/);
});

test('a consumer reports its state, gets a direct delivery, has its offsets reset, and is disconnected', async () => {
  await reader('billing', 'orders');
  for (const body of ['a', 'b']) await java(`send orders ${body}`);
  await gets('billing', 'a', 'b');
  await visit(page, '#/groups/billing');
  await page.getByText(/^java .*, remoting, 127/).waitFor();
  await panel(page, 'clients').getByText('last read: orders queue 0').waitFor();
  await answer(/@billing/, 'Close', async (dialog) => {
    await dialog.getByText(/^orders queue 0/).waitFor();
    await dialog.getByText('Thread stacks').click();
    await dialog.getByText('ConsumeMessageThread').waitFor();
    await dialog.getByLabel('ID of a message').fill(await idOf('a'));
    await order('Deliver');
  });
  await gets('billing', 'a');
  await until('the consumer has committed', async () => (await told('groups/billing')).lag === 0);
  await answer('Reset offsets', 'Reset offsets', async (dialog) => {
    await dialog.getByLabel('Offset', {exact: true}).check();
    await dialog.getByLabel('Offset of the next').fill('1');
    await dialog.getByText('1 message will be redelivered.').waitFor();
  });
  await gets('billing', 'b');
  await until('it has committed again', async () => (await told('groups/billing')).lag === 0);
  const {clients: [{address}]} = await told('groups/billing');
  await answer(/@billing/, 'Disconnect', (dialog) => press(dialog, 'Disconnect'));
  // The row of a consumer that has gone stays while it has the pointer or the focus.
  await page.reload();
  await panel(page, 'clients').waitFor();
  await page.getByText(address).waitFor({state: 'detached'});
  await java('stop billing');
});

test('an offline group skips messages, undoes that, and is cloned and deleted', async () => {
  await change('POST', 'groups/billing/offsets', {topic: 'orders', to: 'end'});
  await java('send orders c');
  const skip = () => answer('Reset offsets', 'Reset offsets', async (dialog) => {
    await dialog.getByLabel('Latest').check();
    await dialog.getByText('1 message will be skipped.').waitFor();
  });
  await skip();
  await order('Undo');
  for (const name of ['audit', 'archive']) {
    await answer('Clone group', 'Create', (dialog) => dialog.getByLabel('Name').fill(name));
    await page.getByRole('heading', {name, exact: true}).waitFor();
  }
  await skip();
  await visit(page, '#/groups/billing');
  await answer('Delete group', 'Delete group');
  await java('send orders d');
  for (const [group, bodies] of Object.entries({audit: 'cd', archive: 'd', billing: 'abcd'})) {
    await java(`consume ${group} orders`);
    await gets(group, ...bodies);
  }
});

test('dead letters name their consumer, and are purged, resent, searched and edited', async () => {
  await reader('printers', 'invoices');
  await visit(page, '#/letters/printers');
  const die = async (tally, ...bodies) => {
    for (const body of bodies) await java(`send invoices ${body}`);
    await gets('printers', ...bodies);
    await page.getByText(tally).waitFor();
  };
  await die('1 open of 1', 'dead-1');
  await page.locator('.listed .opens').click();
  await page.locator('.steps tr', {hasText: 'delivered'}).getByText((await told('groups/printers')).clients[0].address).waitFor();
  await answer('Purge', 'Purge');
  await die('1 open of 2', 'dead-2');
  await answer('Resend all', 'Resend to topic "invoices"');
  await gets('printers', 'dead-2');
  await die('2 open of 4', 'dead-3', 'dead-4');
  await visit(page, '#/letters/printers?key=dead-4');
  await answer('Resend matching', 'Resend to group "printers" only');
  await gets('printers', 'dead-4');
  await page.locator('.listed .opens').click();
  await answer('Send a copy', 'Send', (dialog) => dialog.getByLabel('Body').fill('mended'));
  await gets('printers', 'mended');
});

test('transactions are rolled back, committed, and checked', async () => {
  await reader('ledger', 'payments');
  for (const body of ['dropped', 'kept', 'asked']) await java(`half payments ${body}`);
  await visit(page, '#/topics/payments');
  await answer('Send a message', 'Send', async (dialog) => {
    for (const field of ['Body', 'Keys']) await dialog.getByLabel(field).fill('by-hand');
    await dialog.getByLabel('Transaction').selectOption('pending');
  });
  await visit(page, '#/waiting');
  await answer('Roll back', 'Roll back', undefined, row(page, 'halves', 'dropped'));
  for (const key of ['kept', 'by-hand']) await answer('Commit', 'Commit', undefined, row(page, 'halves', key));
  await order('Check now', row(page, 'halves', 'asked'));
  await gets('ledger', 'kept', 'by-hand', 'asked');
  await visit(page, `#/messages/${await idOf('asked')}`);
  assert.deepEqual((await page.locator('.sequence span').allTextContents()).slice(0, 8),
    ['half message', 'run', 'transaction check', 'succeeded', 'committed', 'recorded', 'stored', 'delivered']);
});

test('delayed messages and retries come now, never, or when the clock is moved', async () => {
  await visit(page, '#/waiting');
  for (const end of ['never', 'now']) {
    await java(`send payments retry-${end}`);
    await gets('ledger', `retry-${end}`);
    await java(`send payments level-${end} 18`);
    await change('POST', 'messages', {topic: 'payments', body: `timer-${end}`, keys: [`timer-${end}`], delay: '2h'});
  }
  for (const kind of ['retry', 'level', 'timer']) {
    await answer('Cancel', 'Cancel delivery', undefined, row(page, 'delayed', `${kind}-never`));
    await answer('Deliver now', 'Deliver now', undefined, row(page, 'delayed', `${kind}-now`));
    await gets('ledger', `${kind}-now`);
  }
  assert.equal((await told('groups/ledger')).delayed, 0);
  for (const [body, level] of [['ten', 14], ['twenty', 15], ['thirty', 16], ['last', 18]]) await java(`send payments ${body} ${level}`);
  await answer('Advance clock', 'Advance the clock', undefined, row(page, 'delayed', 'ten'));
  await gets('ledger', 'ten');
  await visit(page, '#/lab');
  await page.getByText(/^Next due in .*: twenty in topic "payments"/).waitFor();
  await order('Advance to next delayed message');
  await gets('ledger', 'twenty');
  await page.getByLabel('Advance by').fill('3h');
  await order('Advance');
  await gets('ledger', 'thirty', 'last');
  await order('Freeze clock');
  await java('send payments minute 5');
  await order('60× speed');
  await gets('ledger', 'minute');
  await order('Normal speed');
  assert.equal((await told('topics/%25RETRY%25ledger')).messages, 1, 'only retry-now came back');
});

test('retries of a POP consumer come now, never, or at their time', async () => {
  await reader('couriers', 'routes', 'pop');
  await visit(page, '#/waiting?topic=routes');
  for (const body of ['retry-cancelled', 'retry-early', 'retry-due']) {
    await java(`send routes ${body}`);
    await gets('couriers', body);
    await row(page, 'delayed', body).getByText('retry 1 for couriers').waitFor();
  }
  const stranger = {topic: 'routes', group: 'ledger', end: 'cancel'};
  await assert.rejects(change('POST', `delayed/${await idOf('retry-due')}`, stranger), {actual: 404});
  await answer('Cancel', 'Cancel delivery', undefined, row(page, 'delayed', 'retry-cancelled'));
  await answer('Deliver now', 'Deliver now', undefined, row(page, 'delayed', 'retry-early'));
  await gets('couriers', 'retry-early');
  await until('only one is left', async () => (await told('groups/couriers')).outstanding === 1);
  await answer('Advance clock', 'Advance the clock', undefined, row(page, 'delayed', 'retry-due'));
  await gets('couriers', 'retry-due');
  assert.equal((await told('topics/%25RETRY%25couriers_routes')).messages, 2);
  await java('stop couriers');
});

test('a fault fires until it is removed', async () => {
  await visit(page, '#/lab');
  await page.getByLabel('New fault').fill('{"name": "no", "at": {"request": "SEND_MESSAGE"}, "then": {"code": "MESSAGE_ILLEGAL"}}');
  await order('Inject fault');
  await java('send payments refused', /CODE: 13/);
  await page.reload();
  await panel(page, 'faults').getByRole('cell', {name: '1', exact: true}).waitFor();
  await order('Remove fault "no"');
  await java('send payments taken');
  await gets('ledger', 'taken');
});

test('an ordered queue shows who has its lock, and what holds it up', async () => {
  await reader('delivery', 'parcels', 'order');
  for (const body of ['stuck', 'behind']) await java(`send parcels ${body}`);
  await gets('delivery', 'stuck');
  await visit(page, '#/topics/parcels?view=lanes');
  await page.locator('.lane').getByText(/locked by .*@delivery.* until \d/).waitFor();
  await page.getByRole('link', {name: 'next message pending'}).click();
  await panel(page, 'body').getByText('stuck').waitFor();
});

test('every page is accessible and fits, in both languages, themes and widths', async () => {
  for (const command of ['half payments order-1041', 'send payments order-1042 18', 'send payments retry-1043']) await java(command);
  await change('POST', 'messages', {topic: 'orders', tag: 'paid', keys: ['order-7'], body: '{"order": {"id": 7, "lines": [{"sku": "tea"}]}, "city": "杭州"}'});
  await change('POST', 'faults', {name: 'slow', at: {request: 'GET_MIN_OFFSET'}, then: {delay: '1ms'}});
  const pages = {
    overview: '', topics: 'topics', topic: 'topics/orders', lanes: 'topics/parcels?view=lanes', groups: 'groups', group: 'groups/delivery', dead: 'letters',
    letters: 'letters/printers', messages: 'messages?body=e', message: `messages/${await idOf('order-7')}`, transaction: `messages/${await idOf('asked')}`,
    live: 'live', waiting: 'waiting', clients: 'clients', lab: 'lab', find: 'find/dead-1',
  };
  const faults = [];
  for (const look of LOOKS) {
    const shown = await open(look);
    assert.equal(await shown.locator('html').getAttribute('lang'), look.language === 'zh-CN' ? 'zh-CN' : 'en');
    for (const [name, path] of Object.entries(pages)) {
      await visit(shown, `#/${path}`);
      if (name === 'letters') await shown.locator('.listed .opens').first().click().then(() => shown.locator('.steps').waitFor());
      if (name === 'clients') await shown.locator('[aria-pressed]').click();
      if (name === 'live') await shown.getByText(/listening|监听中/).waitFor();
      if (name === 'live' || name === 'clients') {
        const isListed = () => shown.locator('.listed').waitFor({timeout: 1000}).then(() => true, () => false);
        await until('a send is listed', () => java('send invoices x').then(isListed));
        await shown.locator('[aria-pressed], .pause').click();
      }
      faults.push(...await inspect(shown, `${look.scheme}-${look.width}-${name}`));
      if (name === 'topic' || name === 'group') {
        await shown.locator('.title button').first().click();
        await shown.locator('dialog[open] .main-choice:enabled').waitFor();
        faults.push(...await inspect(shown, `${look.scheme}-${look.width}-${name}-dialog`));
      }
    }
    await shown.context().close();
  }
  assert.deepEqual(faults, []);
});

test('replication is paused, and slave and master are stopped and started', async () => {
  await visit(page, '#/');
  await panel(page, 'brokers').locator('tr', {hasText: 'slave'}).getByText('running').waitFor();
  await visit(page, '#/lab');
  for (const [harm, outcome, remedy] of [
    ['Pause replication', /FLUSH_SLAVE_TIMEOUT/, 'Resume replication'],
    ['Stop the slave', /SLAVE_NOT_AVAILABLE|FLUSH_SLAVE_TIMEOUT/, 'Start the slave'],
    ['Stop the master', /^failed/, 'Start the master'],
  ]) {
    await order(harm);
    await java('send orders unsafe', outcome);
    await order(remedy);
    await until('the slave follows', async () => (await told('replication')).master.slaves?.some((slave) => slave.in_sync));
    await java('send orders safe');
  }
  assert.deepEqual(complaints, []);
});
