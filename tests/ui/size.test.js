// The console of a server with 2,000 topics and 500 groups. What that costs is measured by benches/console.mjs.

import assert from 'node:assert/strict';
import {after, before, test} from 'node:test';
import {begin, BIN, change, complaints, crowd, end, LIMIT_MS, open, panel, ports, press, row, run, send, shoot, until, visit} from './kit.js';

before(() => begin());
after(end);

test('an idle page asks for nothing, and learns what another administrator changes', async () => {
  const page = await open({language: 'en-US'});
  await page.goto('about:blank');
  await page.clock.install();
  const unanswered = new Set();
  let requests = 0;
  page.on('request', (request) => {
    requests += 1;
    unanswered.add(request);
  }).on('requestfinished', (request) => unanswered.delete(request))
    // The mocked clock makes requests time out.
    .on('requestfailed', (request) => unanswered.delete(request));
  await page.goto(ports.web);
  await page.getByText('No topics yet.').waitFor();
  await run(BIN, ['topic', 'create', 'theirs', '-n', ports.namesrv]);
  await row(page, 'topics', 'theirs').waitFor();
  await until("a minute of the page's time passes without a request", async () => {
    requests = 0;
    await page.clock.runFor(60_000);
    return requests === 0 && unanswered.size === 1;
  });
  assert.match([...unanswered][0].url(), /\/events\?/);
  await change('DELETE', 'topics/theirs');
  await page.getByText('No topics yet.').waitFor();
  await change('POST', 'clock', {advance: '1m'});
  await page.getByText('clock 1 min ahead').waitFor();
  assert.equal(await page.locator('header .up').count(), 0, 'an uptime would include the advance');
  await page.context().close();
});

test('2,000 topics and 500 groups are scrolled, searched and kept fresh', async () => {
  const members = await crowd(1);
  const page = await open();
  const answers = [];
  page.on('requestfinished', (request) => request.url().includes('/api/') && answers.push(request.sizes().then((sizes) => [request.url(), sizes.responseBodySize])));
  await page.reload();
  await row(page, 'topics', 'load-00000').waitFor();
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
    await page.getByLabel('Filter by name').fill(last);
    await page.getByText(`1 of ${total}`).waitFor();
  }
  await visit(page, '#/messages?body=needle');
  await change('POST', 'messages', {topic: 'load-01234', body: 'a needle'});
  await panel(page, 'messages').getByText('load-01234').waitFor();
  await page.getByLabel('Topic', {exact: true}).fill('load-0199');
  await page.locator('option[value="load-01999"]').waitFor({state: 'attached'});
  assert.equal(await page.locator('option').count(), 10);
  await page.getByLabel('Topic', {exact: true}).fill('load-01999');
  await page.keyboard.press('Enter');
  await page.getByText('No messages match.', {exact: true}).waitFor();
  await page.getByLabel('Search topics').fill('load-01998');
  await row(page, 'topics', 'load-01998').waitFor();
  await row(page, 'groups', 'group-00499').waitFor();

  await visit(page, '#/topics');
  await press(page, 'In/s');
  await page.mouse.move(0, 0);
  const busiest = panel(page, 'topics').locator('tbody tr').first().filter({hasText: 'load-01500'}).locator('td:nth-child(6) span:not(.quiet)');
  await until('the busiest topic is the first', () => change('POST', 'messages', {topic: 'load-01500', body: 'x'}).then(() => busiest.count()));
  // The whole lists have 665 KB.
  assert.deepEqual((await Promise.all(answers)).filter(([, bytes]) => bytes > 100_000), []);
  page.removeAllListeners('requestfinished');

  await visit(page, '#/live');
  await page.getByText('listening').waitFor();
  await until('the page skips a flood', () => send('load-00007', 5000).then(() => page.getByText('some events were skipped').count()));
  await row(page, 'tail', 'load-00007').first().waitFor();
  assert.deepEqual(complaints, []);
  members.close();
  await page.close();
});

test('a list of messages has 150 rows however far one scrolls, and the way back leaves none out', async () => {
  await change('PUT', 'topics/deep', {queues: 1});
  await send('deep', 600);
  const page = await open({hash: '#/topics/deep'});
  await press(page, 'Load older messages');
  /** Scrolls to an end of the list; returns how many messages came into view, and the most rows that there were. */
  const scroll = (step, last) => page.evaluate(async ([step, last, limitMs]) => {
    const seen = new Set();
    let most = 0;
    for (const limit = AbortSignal.timeout(limitMs); !seen.has(last) && !limit.aborted; await new Promise(requestAnimationFrame)) {
      const rows = [...document.querySelectorAll('.listed tbody tr')];
      most = Math.max(most, rows.length);
      const inView = rows.filter((one) => one.getBoundingClientRect().bottom > 0 && one.getBoundingClientRect().top < innerHeight);
      for (const one of inView) seen.add(Number(one.querySelector('.offset').textContent));
      if (!document.querySelector('.more:disabled')) scrollBy(0, step);
    }
    return {seen: seen.size, most};
  }, [step, last, LIMIT_MS]);
  await page.evaluate(() => scrollTo(0, 0));
  assert.deepEqual(await scroll(250, 0), {seen: 600, most: 150});
  await shoot(page, 'deep');
  await send('deep', 7);
  assert.deepEqual(await scroll(-250, 599), {seen: 600, most: 150});
  assert.deepEqual(complaints, []);
});
