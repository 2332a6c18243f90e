// The console as another machine sees it. run.sh gives this test a network of its own, whose loopback device has a second address.

import assert from 'node:assert/strict';
import {after, before, test} from 'node:test';
import {begin, end, open, panel, ports, press, told} from './kit.js';

before(() => begin('--bind', '0.0.0.0', '--web-token', 'secret'));
after(end);

test('another machine may look, and changes something only with the token', async () => {
  const page = await open({origin: `http://192.0.2.1:${new URL(ports.web).port}`});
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
