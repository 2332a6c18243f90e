// The console as another machine sees it. run.sh gives this test a network of its own, whose loopback device has a second address.

import assert from 'node:assert/strict';
import {test} from 'node:test';
import {begin, end, open, outside, panel, ports, press, told} from './kit.js';

/** Returns the URL by which another machine reaches a console. */
const elsewhere = (origin = ports.web) => `http://192.0.2.1:${new URL(origin).port}`;

/** Sends a request from another machine; returns the problem's code, or `ok`. */
async function outcome(method, path, body, Authorization = '') {
  const headers = {'Content-Type': 'application/json', Authorization};
  const response = await fetch(`${elsewhere()}/api/v1/${path}`, {method, headers, ...body && {body: JSON.stringify(body)}});
  return response.ok ? 'ok' : (await response.json()).code;
}

test('another machine may look, and changes something only with the token', async (t) => {
  t.after(end);
  await begin('--bind', '0.0.0.0', '--web-token', 'secret');
  const page = await open({origin: elsewhere()});
  const answers = ['wrong', '', 'secret'];
  page.on('dialog', (question) => question.accept(answers.shift()));
  await press(page, 'Create topic');
  await page.getByLabel('Name', {exact: true}).fill('guarded');
  await press(page, 'Create');
  await page.getByRole('alert').getByText('--web-token').waitFor();
  assert.equal((await told('topics/guarded')).status, 404);
  await press(page, 'Create');
  await panel(page, 'queues').waitFor();
  // It is asked for once.
  await press(page, 'Delete topic');
  await press(page.getByRole('dialog'), 'Delete topic');
  await page.getByText('No topics yet.').waitFor();
  assert.deepEqual([answers, (await told('topics/guarded')).status], [[], 404]);
});

for (const [flags, expected] of [[[], 'ok'], [['--web-token', 'token'], 'ok'], [['--web-read-only'], 'server-read-only']]) {
  test(`with access control and ${flags[0] ?? 'no flag'}, a user's change from another machine ends with ${expected}`, async (t) => {
    t.after(end);
    await begin('--bind', '0.0.0.0', '--user', 'app:secret', ...flags);
    assert.equal(await outcome('GET', 'topics'), 'sign-in-required');
    assert.equal(await outcome('POST', 'session', {name: 'app', password: 'secret'}), 'ok');
    assert.equal(await outcome('PUT', 'topics/orders', {}, `Basic ${btoa('app:secret')}`), expected);
  });
}

test('another machine cannot create the first user', async (t) => {
  t.after(end);
  await begin('--bind', '0.0.0.0', '--set', 'authenticationEnabled=true');
  assert.equal(await outcome('GET', 'topics'), 'ok');
  assert.equal(await outcome('POST', 'acl/users', {name: 'mine', password: 'p'}), 'server-read-only');
});

test("a console with a cluster's credentials shows nothing to another machine without the token", async (t) => {
  t.after(end);
  await begin('--user', 'app:secret');
  const origin = await outside(t, '--bind', '0.0.0.0', '--web-token', 'token', '--user', 'app:secret');
  assert.equal((await fetch(`http://127.0.0.1:${new URL(origin).port}/api/v1/topics`)).status, 200);
  const page = await open({origin: elsewhere(origin)});
  for (const [token, shown] of [['wrong', page.getByRole('alert')], ['token', page.getByText('No topics yet.')]]) {
    await page.getByLabel('Token').fill(token);
    await press(page, 'Sign in');
    await shown.waitFor();
  }
  assert.equal(await page.getByRole('link', {name: 'Access', exact: true}).count(), 0);
});
