// The console with access control: signing in, the Access page, and what a user with few permissions sees.

import assert from 'node:assert/strict';
import {mkdtemp, readdir, readFile, rm, writeFile} from 'node:fs/promises';
import {tmpdir} from 'node:os';
import {join} from 'node:path';
import {after, before, describe, test} from 'node:test';
import {translations} from '../../ui/access/translations.js';
import {chinese} from '../../ui/chinese.js';
import {begin, BIN, complaints, end, inspect, LOOKS, open, panel, ports, press, row, run, shoot, until, visit} from './kit.js';
import {said} from './said.js';

const ACL = `users:
  - {name: admin, password: admin-secret, type: Super}
  - name: app
    password: app-secret
    policies:
      - {resource: "Topic:orders", actions: [Pub, Sub]}
      - {resource: "Group:billing", actions: [Sub], sourceIps: [127.0.0.1, 10.0.0.0/8]}
`;

/** Sends a request as the administrator. */
async function admin(method, path, body) {
  const headers = {'Content-Type': 'application/json', Authorization: `Basic ${btoa('admin:admin-secret')}`};
  const response = await fetch(`${ports.web}/api/v1/${path}`, {method, headers, ...body && {body: JSON.stringify(body)}});
  assert.equal(response.status, 200, `${method} ${path}`);
  return response.json();
}

async function signIn(page, name, password = `${name}-secret`) {
  await page.locator('.sign-in [name=name]').fill(name);
  await page.locator('.sign-in [name=password]').fill(password);
  await page.keyboard.press('Enter');
}

/** Opens the console in a browser context of its own, and signs in. */
async function openAs(t, name, options = {}) {
  const page = await open({language: 'en-US', ...options});
  t.after(() => page.context().close());
  await signIn(page, name);
  await page.locator('nav').waitFor();
  return page;
}

/** Says whether a user may send to a topic over remoting. */
const maySend = (user, topic) => run(BIN, ['send', topic, 'hello', '-n', ports.namesrv, '--user', user]).then(() => true, () => false);

test('every text of the Access page has one Chinese translation', async () => {
  const folder = new URL('../../ui/access/', import.meta.url);
  const texts = await Promise.all((await readdir(folder)).map(async (name) => said(await readFile(new URL(name, folder), 'utf8'))));
  assert.deepEqual([...new Set(texts.flat())].filter((text) => !Object.hasOwn(chinese, text)).toSorted(), Object.keys(translations).toSorted());
  for (const pair of Object.entries(translations)) assert.deepEqual(...pair.map((text) => text.match(/\{\d\}/g)?.toSorted()));
});

test('without access control, the Access page says how to turn it on', async (t) => {
  t.after(end);
  await begin();
  const page = await open();
  await page.keyboard.type('ga');
  await page.getByRole('button', {name: 'rmq-lite start --user app:secret'}).waitFor();
  assert.deepEqual([await inspect(page, 'access-off'), await page.getByRole('button', {name: 'Sign out'}).count()], [[], 0]);
});

test('every page says that a server without users is unprotected, until the first one is created', async (t) => {
  t.after(end);
  await begin('--set', 'authorizationEnabled=true');
  const page = await open();
  for (const hash of ['#/', '#/topics', '#/lab', '#/access']) {
    await visit(page, hash);
    await page.getByRole('alert').getByText('This server is unprotected').waitFor();
  }
  await press(page, 'Create user');
  await page.getByLabel('User name').fill('first');
  await page.getByLabel('Password').fill('first-secret');
  await shoot(page, 'access-first-user');
  await press(page, 'Create');
  await signIn(page, 'first');
  await page.getByText('A Super user may do everything').waitFor();
  assert.equal(await page.getByText('This server is unprotected').count(), 0);
});

describe('with users', () => {
  let folder;
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'rmq-lite-acl-'));
    await writeFile(join(folder, 'acl.yml'), ACL);
    await begin('--acl', join(folder, 'acl.yml'), '--web-token', 'the-token');
    await admin('POST', 'messages', [{topic: 'orders', key: 'order-1', body: 'visible'}, {topic: 'salaries', body: 'confidential'}]);
  });
  after(() => end().then(() => rm(folder, {recursive: true})));

  test('a user signs in and out; streams and downloads use the session', async (t) => {
    const page = await open({language: 'en-US', hash: '#/live'});
    t.after(() => page.context().close());
    await signIn(page, 'admin', 'wrong');
    await page.getByRole('alert').getByText('the user name or the password is wrong').waitFor();
    await signIn(page, 'admin');
    await page.getByText('listening').waitFor();
    const {messages: [{id}]} = await admin('POST', 'messages', {topic: 'fresh', body: 'streamed'});
    await panel(page, 'tail').getByText('streamed').waitFor();
    await visit(page, `#/messages/${id}`);
    const download = page.waitForEvent('download');
    await page.getByRole('link', {name: 'Download the raw record'}).click();
    assert.match(await readFile(await (await download).path(), 'latin1'), /streamed/);
    assert.deepEqual(await page.context().cookies(), []);

    const second = await page.context().newPage();
    await second.goto(ports.web);
    await row(second, 'topics', 'salaries').waitFor();
    await press(second, 'Sign out');
    for (const one of [second, page]) await panel(one, 'sign-in').waitFor();
    await press(page, 'Use a token');
    await page.getByLabel('Token').fill('the-token');
    await press(page, 'Sign in');
    await page.locator('header').getByText('--web-token').waitFor();
  });

  test('a Normal user sees its own topics, and is told what is left out', async (t) => {
    await admin('DELETE', 'acl/denials');
    const page = await openAs(t, 'app');
    await row(page, 'topics', 'orders').waitFor();
    await page.getByText('Only the topics, groups and messages that user "app" may access are shown.').waitFor();
    for (const hash of ['#/', '#/topics/orders', '#/groups', '#/messages', '#/letters', '#/live', '#/waiting', '#/clients', '#/lab', '#/lessons', '#/access', '#/access/app']) {
      await visit(page, hash);
      await shoot(page, `normal-${hash.replaceAll(/\W/g, '')}`);
      assert.doesNotMatch(await page.locator('body').innerText(), /salaries|confidential|admin/, hash);
    }
    assert.deepEqual((await admin('GET', 'acl/denials')).denials, [], 'the console requests nothing that is denied');
    await panel(page, 'policies').getByText('Group:billing').waitFor();
    assert.equal(await page.getByRole('button', {name: 'Add policy'}).count(), 0);
    for (const hash of ['#/topics/salaries', '#/live?topic=salaries']) {
      await visit(page, hash);
      await page.getByText(/user "app" needs the permission .* on Topic:salaries/).waitFor();
    }
  });

  test('an administrator creates a user, allows what was denied, and deletes both', async (t) => {
    const name = '<b>eve</b> 1/2';
    const page = await openAs(t, 'admin', {hash: '#/access'});
    const dialog = page.getByRole('dialog');
    await press(page, 'Create user');
    await dialog.getByLabel('User name').fill(name);
    await dialog.getByLabel('Password').fill(`${name}-secret`);
    await press(dialog, 'Create');
    await press(page, 'Add policy');
    await dialog.getByLabel('Resource').fill('Topic:orders');
    await press(dialog, 'Save');
    await dialog.getByText('a policy needs at least one action').waitFor();
    await dialog.getByLabel('Sub', {exact: true}).check();
    await press(dialog, 'Save');
    await page.mouse.move(0, 0);
    await panel(page, 'policies').getByText('Topic:orders').waitFor();

    const credentials = `${name}:pass:${name}-secret`;
    assert.equal(await maySend(credentials, 'orders'), false);
    await panel(page, 'explain').getByLabel('Resource').fill('Topic:orders');
    await press(page, 'Explain');
    await panel(page, 'explain').getByText('Skipped (for other actions):').waitFor();
    await press(panel(page, 'denials').locator('tr', {hasText: 'Needs Pub on Topic:orders'}), 'Allow');
    await dialog.getByText('Allow Sub, Pub on Topic:orders').waitFor();
    await shoot(page, 'access-allow');
    await press(dialog, 'Add policy');
    await panel(page, 'denials').getByText('allowed now').waitFor();
    assert.equal(await maySend(credentials, 'orders'), true);

    const own = await openAs(t, name);
    await row(own, 'topics', 'orders').waitFor();
    await press(page, 'Edit the policy for Topic:orders');
    await dialog.getByLabel('Deny').check();
    await press(dialog, 'Save');
    await row(own, 'topics', 'orders').waitFor({state: 'detached'});
    await press(page, 'Delete the policy for Topic:orders');
    await press(dialog, 'Delete policy');
    await page.getByText('This user has no policies').waitFor();
    await press(page, 'Edit user');
    await dialog.getByLabel('Enabled').uncheck();
    await press(dialog, 'Save');
    await own.getByText('Your session has ended.').waitFor();
    await press(page, 'Delete user');
    await press(dialog, 'Delete user');
    await until('the user is gone', async () => (await admin('GET', 'acl/users')).users.length === 2);
    await until('the page has left the deleted user', async () => !page.url().includes('eve'));

    await visit(page, '#/access/app');
    await page.getByText(/This user is defined in .*acl\.yml/).waitFor();
    assert.equal(await page.getByRole('button', {name: 'Delete user'}).isDisabled(), true);
  });

  test('the pages look right in both languages and themes, wide and narrow', async (t) => {
    await admin('POST', 'acl/users/app/policies', {policies: [{resource: 'Topic:salar*', actions: ['All'], decision: 'Deny'}]});
    await maySend('app:app-secret', 'refunds');
    await maySend('stranger:secret', 'orders');
    const faults = [];
    for (const look of LOOKS) {
      const page = await open({...look, hash: '#/access'});
      t.after(() => page.context().close());
      const check = async (name) => faults.push(...await inspect(page, `${name}-${look.language}-${look.width}`));
      await check('sign-in');
      await signIn(page, 'admin');
      await panel(page, 'denials').getByText('Topic:refunds').waitFor();
      await check('access');
      await visit(page, '#/access/app');
      await panel(page, 'explain').locator('[name=resource]').fill('Topic:salaries');
      await page.keyboard.press('Enter');
      await panel(page, 'explain').locator('.policy').first().waitFor();
      await check('user');
      await panel(page, 'policies').locator('.panel-head button').click();
      await check('policy');
    }
    assert.deepEqual([faults, complaints], [[], []]);
  });
});
