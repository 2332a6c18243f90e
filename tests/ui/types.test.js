// Priority messages, lite topics and compacted topics in the console.

import assert from 'node:assert/strict';
import {after, before, test} from 'node:test';
import {begin, change, client, complaints, end, inspect, LOOKS, open, panel, press, row, shoot, told, visit} from './kit.js';

before(() => begin());
after(end);

test('a priority topic is created, and its messages are sent, shown and filtered with their priority', async () => {
  const page = await open({hash: '#/topics'});
  await press(page, 'Create topic');
  await page.getByLabel('Name', {exact: true}).fill('alerts');
  await page.getByLabel('Message type').selectOption('PRIORITY');
  await page.getByLabel('Compacted').check();
  await press(page, 'Create');
  await page.locator('.title').getByText('compacted').waitFor();
  await page.locator('.title').getByText('Priority').waitFor();
  await change('POST', 'messages', {topic: 'alerts', body: 'calm', key: 'a', priority: 0});
  await press(page, 'Send a message');
  const dialog = page.locator('dialog');
  await dialog.getByLabel('Body').fill('urgent');
  await dialog.getByLabel('Keys').fill('b');
  await dialog.getByLabel('Priority').fill('3');
  await press(dialog, 'Send');
  await dialog.getByText('Sent message').waitFor();
  await shoot(page, 'send-priority');
  await press(dialog, 'Close');
  await visit(page, '#/topics/alerts?priority=3');
  await panel(page, 'messages').getByText('calm').waitFor({state: 'detached'});
  await panel(page, 'messages').getByText('priority 3').click();
  await panel(page, 'facts').getByText('Priority', {exact: true}).waitFor();
  await shoot(page, 'priority');
  await page.close();
});

test("a parent's page lists its lite topics, and a lite group is reset in one of them", async (t) => {
  await change('PUT', 'groups/agents', {bind_topic: 'chats'});
  const names = ['ann', 'ann', ...Array.from({length: 24}, (_, at) => `user-${10 + at}`)];
  await change('POST', 'messages', names.map((name) => ({topic: 'chats', body: `for ${name}`, lite_topic: name})));
  const agent = await client();
  t.after(agent.close);
  await agent.call(200071, {}, JSON.stringify({subscriptionSet: [{action: 'PARTIAL_ADD', clientId: 'agent@1', group: 'agents', topic: 'chats', liteTopicSet: ['ann']}]}));

  const page = await open({hash: '#/topics/chats'});
  const lite = panel(page, 'lite-topics');
  await row(page, 'lite-topics', 'ann').getByText('2 pending · agent@1').waitFor();
  await press(lite, 'Next page');
  await row(page, 'lite-topics', 'user-33').getByText('no subscriber').waitFor();
  await lite.getByLabel('Filter by name').fill('an');
  await lite.getByRole('link', {name: 'ann'}).click();
  await page.getByRole('button', {name: 'Filters (1)'}).waitFor();
  await panel(page, 'messages').getByText('for ann').nth(1).waitFor();
  assert.equal(await panel(page, 'messages').locator('tbody tr').count(), 2);

  await visit(page, '#/groups/agents');
  await page.getByText('lite, shared').waitFor();
  await shoot(page, 'lite-group');
  await press(page, 'Reset offsets');
  await page.getByLabel('Lite topic').fill('ann');
  await page.getByLabel('Latest').check();
  await page.getByText('2 messages will be skipped.').waitFor();
  await press(page.locator('dialog'), 'Reset offsets');
  await page.getByRole('button', {name: 'Undo'}).waitFor();
  assert.equal((await told('groups/agents')).lag, 0);
  await press(page, 'Undo');
  await page.getByText('Restored the offsets').waitFor();
  assert.equal((await told('groups/agents')).lag, 2);
  await page.close();

  const chinese = await open({...LOOKS[3], hash: '#/topics/chats'});
  await row(chinese, 'lite-topics', 'ann').waitFor();
  assert.deepEqual(await inspect(chinese, 'lite-topics'), []);
  await chinese.context().close();
  assert.deepEqual(complaints, []);
});
