// The console of a Raft group.

import assert from 'node:assert/strict';
import {after, before, test} from 'node:test';
import {begin, change, complaints, end, inspect, LOOKS, open, outside, panel, ports, press, told, until} from './kit.js';

before(() => begin('--raft', '3'));
after(end);

test('members keep their names and places while they stop, and a lost quorum is shown everywhere', async (t) => {
  const lab = await open({hash: '#/lab'});
  const overview = await open();
  const group = panel(lab, 'raft');
  const names = (page) => panel(page, 'brokers').locator('tbody th').evaluateAll((cells) => cells.map((cell) => cell.firstChild.textContent).sort());
  const findings = async () => (await told('doctor')).findings.filter(({id}) => id.startsWith('raft')).map(({id}) => id);
  await group.getByText('is the leader in term').waitFor();
  const remote = await open({origin: await outside(t)});
  await until('the remote console names the members', async () => `${await names(remote)}` === 'broker-a n0,broker-a n1,broker-a n2');
  await remote.close();

  const {leader} = (await told('replication')).raft;
  const events = await fetch(`${ports.web}/api/v1/events`);
  const places = () => group.locator('tbody tr').evaluateAll((rows) => rows.map((row) => [row.firstChild.textContent, row.offsetTop]));
  const before = await places();
  await press(group, `Stop ${leader}`);
  await press(lab.getByRole('dialog', {name: `Stop broker "${leader}"?`}), 'Stop');
  await lab.getByText(`Stopped broker "${leader}".`).waitFor();
  await group.getByText(new RegExp(`(?!${leader})n. is the leader`)).waitFor();
  assert.deepEqual(await places(), before);
  // The stream of the former leader ends, so that its reader goes to the new one.
  await events.text();
  await overview.locator('.status.warn', {hasText: `${leader} down`}).waitFor();
  await panel(overview, 'brokers').locator('tr', {hasText: leader}).getByText('down', {exact: true}).waitFor();
  assert.deepEqual(await names(overview), ['n0', 'n1', 'n2']);
  assert.deepEqual(await findings(), ['raft-member-down']);

  const follower = (await told('replication')).raft.members.find(({role}) => role === 'follower');
  await change('POST', 'replication', {stop: follower.id});
  assert.deepEqual(await findings(), ['raft-no-leader', 'raft-member-down', 'raft-member-down']);
  await group.getByText('No leader.').waitFor();
  await overview.locator('.status.bad', {hasText: 'quorum lost'}).waitFor();
  await panel(overview, 'doctor').getByText('lost its quorum').waitFor();
  assert.deepEqual(await inspect(overview, 'quorum-lost'), []);
  await press(group, `Start ${leader}`);
  await group.getByText('is the leader in term').waitFor();
  assert.equal(await group.getByText('down', {exact: true}).count(), 1);
  for (const look of LOOKS) {
    const page = await open({...look, hash: '#/lab'});
    await panel(page, 'raft').waitFor();
    assert.deepEqual(await inspect(page, `raft-${look.language}-${look.scheme}`), []);
    await page.close();
  }
  assert.deepEqual(complaints, []);
});
