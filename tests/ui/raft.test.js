// The console of a Raft group.

import assert from 'node:assert/strict';
import {after, before, test} from 'node:test';
import {begin, change, complaints, end, inspect, LOOKS, open, panel, ports, press, told} from './kit.js';

before(() => begin('--raft', '3'));
after(end);

test('the leader is stopped by a button, and what the group does is seen without reloading', async () => {
  const group = panel(await open({hash: '#/lab'}), 'raft');
  await group.getByText('leads in term').waitFor();
  const {leader} = (await told('replication')).raft;
  const events = await fetch(`${ports.web}/api/v1/events`);
  await press(group, 'Stop the leader');
  await group.getByText(new RegExp(`(?!${leader})n. leads in term`)).waitFor();
  // The stream of the former leader ends, so that its reader goes to the new one.
  await events.text();
  const follower = (await told('replication')).raft.members.find(({role}) => role === 'follower');
  await change('POST', 'replication', {stop: follower.id});
  await group.getByText('Nobody leads').waitFor();
  await press(group, `Start ${leader}`);
  await group.getByText('leads in term').waitFor();
  assert.equal(await group.getByText('away', {exact: true}).count(), 1);
  for (const look of LOOKS) {
    const page = await open({...look, hash: '#/lab'});
    await panel(page, 'raft').waitFor();
    assert.deepEqual(await inspect(page, `raft-${look.language}-${look.scheme}`), []);
    await page.close();
  }
  assert.deepEqual(complaints, []);
});
