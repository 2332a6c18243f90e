// The console of a server with 2,000 topics and 500 groups. What that costs is measured by benches/console.mjs.

import assert from 'node:assert/strict';
import {after, before, test} from 'node:test';
import {begin, change, complaints, crowd, end, open, panel, press, row, send, shoot, until, visit} from './kit.js';

before(() => begin());
after(end);

test('2,000 topics and 500 groups are scrolled, searched and kept fresh', async () => {
  const members = await crowd(1);
  const page = await open();
  await shoot(page, 'many');
  for (const [list, total, last] of [['topics', 2000, 'load-01999'], ['groups', 500, 'group-00499']]) {
    await visit(page, `#/${list}`);
    if (list === 'groups') await press(page, 'Group');
    await press(page, `Show ${total - 50} more`);
    await page.locator('.room td[style]:not([style="height: 0px;"])').waitFor();
    assert.equal(await row(page, list, last).count(), 0, 'it is not made before one comes near');
    await page.locator('footer').scrollIntoViewIfNeeded();
    await row(page, list, last).waitFor();
    assert.equal(await panel(page, list).locator('tbody tr:not(.room)').count(), 150);
    await page.getByLabel('Only with').fill(last);
    await page.getByText(`1 of ${total}`).waitFor();
  }
  await visit(page, '#/messages?body=needle');
  await change('POST', 'messages', {topic: 'load-01234', body: 'a needle'});
  await row(page, 'messages', 'load-01234').waitFor();

  await visit(page, '#/live');
  await page.getByText('listening').waitFor();
  await until('the page skips a flood', () => send('load-00007', 5000).then(() => page.getByText('More has happened than is shown here.').count()));
  await row(page, 'tail', 'load-00007').first().waitFor();
  assert.deepEqual(complaints, []);
  members.close();
});
