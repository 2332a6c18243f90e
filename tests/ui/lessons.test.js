// The lesson page: on an ordinary server, and beside `rmq-lite demo` for every step of every lesson in both languages.

import assert from 'node:assert/strict';
import {spawn} from 'node:child_process';
import {once} from 'node:events';
import {after, before, test} from 'node:test';
import {begin, BIN, change, complaints, end, inspect, LIMIT_MS, LOOKS, open, panel, ports, press, run, told as read, traffic, until} from './kit.js';

before(() => begin());
after(end);

/** Starts a lesson that waits for keys. `told()` returns what it prints up to its next question. */
function lesson(t, ...flags) {
  const demo = spawn(BIN, ['demo', ...flags, '--step'], {stdio: ['pipe', 'pipe', 'inherit']});
  const ended = once(demo, 'exit');
  t.after(() => demo.kill() && ended);
  const output = demo.stdout.setEncoding('utf8')[Symbol.asyncIterator]();
  const told = async (key = '') => {
    demo.stdin.write(key);
    for (let text = ''; ;) {
      const {value, done} = await output.next();
      assert.ok(!done, `the lesson has ended after: ${text}`);
      text += value;
      if (/(q: quit|q：退出).*\n$/.test(text)) return text;
    }
  };
  return {told};
}

const linkIn = (text) => new URL(/http:\S+/.exec(text)[0]);

/** Waits until the page has the title, the texts, the drawings and the commands that the terminal shows of a step. */
async function showsTheSame(page, printed) {
  const [, title, body] = /(?:step \d of \d: |共 \d 步：)(.*)\n([^]*\n).*\n$/.exec(printed);
  const letters = (title + body).replace(/[\s│─<>]/g, '');
  const shown = () => page.evaluate(() => {
    const step = document.querySelector('.lesson .panel')?.cloneNode(true);
    step?.querySelectorAll('.copy-word, .part:has(.copy) > span').forEach((label) => label.remove());
    return step?.textContent.replace(/^.*? · /s, '').replace(/[\s<>]/g, '');
  });
  const limit = AbortSignal.timeout(LIMIT_MS);
  while (await shown() !== letters && !limit.aborted) await page.evaluate(() => new Promise(requestAnimationFrame));
  assert.equal(await shown(), letters);
}

const atStep = (page, text) => page.getByRole('heading', {name: text}).waitFor();

test('the page shows each step as the terminal does', async (t) => {
  const names = [...(await run(BIN, ['demo'])).stdout.matchAll(/rmq-lite demo (?!exercise)(\S+)/g)].map(([, name]) => name);
  assert.ok(names.includes('zero-loss'), `${names}`);
  const page = await open();
  await page.emulateMedia({reducedMotion: 'reduce'});
  for (const [name, language] of names.flatMap((name) => [[name, 'en'], [name, 'zh']])) {
    await t.test(`${name} ${language}`, async (t) => {
      const {told} = lesson(t, name, '--fast', '--code', 'none', '--lang', language);
      let step = await told();
      await page.goto(linkIn(step).href);
      await showsTheSame(page, step);
      while (!/^ {2}(done|完成)/m.test(step)) {
        step = await told('\n');
        await showsTheSame(page, step);
      }
      await page.goto('about:blank');
    });
  }
  assert.deepEqual(complaints, []);
  await page.close();
});

test('drawings, code and bytes are accessible and fit', async (t) => {
  for (const [at, look] of LOOKS.entries()) {
    const name = at % 3 ? 'transaction' : 'ordered';
    const {origin, hash} = linkIn(await lesson(t, name, '--fast', '--explain', '--lang', look.language.slice(0, 2)).told());
    const page = await open({origin, hash, ...look});
    await page.getByText('commitlog/00000000000000000000 @ 0').waitFor();
    await press(page, 'Python');
    await page.getByText('producer.send(message').waitFor();
    assert.deepEqual(await inspect(page, `lesson-${name}-${look.width}`), []);
    await page.goto(`${ports.web}/#/lessons`);
    await page.locator('.lesson-list li').first().waitFor();
    assert.deepEqual(await inspect(page, `lessons-${look.language}-${look.width}`), []);
    await page.close();
  }
});

test('messages move on the page, and its buttons control the terminal', async (t) => {
  const {told} = lesson(t, 'ordered', '--code', 'none', '--lang', 'en');
  const {origin, hash} = linkIn(await told());
  const page = await open({origin, hash});
  await page.getByText('result', {exact: true}).waitFor();
  await page.evaluate(() => {
    window.counts = new Set();
    new MutationObserver(() => counts.add(document.querySelectorAll('.chip').length)).observe(document.body, {childList: true, subtree: true});
  });
  await press(page, 'Next');
  await showsTheSame(page, await told());
  assert.ok((await page.evaluate(() => [...counts])).some((count) => count > 0 && count < 12), 'the twelve come one by one');
  await press(page, 'Back');
  const again = await told();
  assert.match(again, /step 1 of 7: Round robin/);
  // Another program may have taken the port in the moment in which it was free.
  if (linkIn(again).origin !== origin) await page.goto(linkIn(again).href);
  await showsTheSame(page, again);
  await page.close();
});

test('--lang zh switches the whole page, even without the printed link', async (t) => {
  const {origin, search, hash} = linkIn(await lesson(t, 'pop', '--fast', '--lang', 'zh').told());
  assert.equal(search, '?lang=zh');
  const page = await open({origin, hash});
  await page.getByRole('button', {name: '下一步'}).waitFor();
  assert.equal(await page.locator('html').getAttribute('lang'), 'zh-CN');
  await page.close();
});

test('a teacher runs a whole lesson on a server under traffic', async (t) => {
  await traffic(t);
  const page = await open({hash: '#/lessons'});
  await press(page, 'Start the lesson: Ordered messages');
  await atStep(page, 'Step 1 of 7');
  await press(page, 'Go');
  for (let step = 2; step <= 5; step++) {
    await press(page, 'Next');
    await atStep(page, `Step ${step} of 7`);
  }
  await panel(page, 'lesson').getByText('consumer.SuspendCurrentQueueAMoment').waitFor();
  assert.deepEqual(await page.locator('.chip.failed').allTextContents(), ['D·pay·✗']);
  assert.equal(await page.locator('.chip.blocked').count(), 5);
  assert.deepEqual(await inspect(page, 'lesson-blocked'), []);

  await page.locator('nav').getByRole('link', {name: 'Topics'}).click();
  await page.getByRole('link', {name: 'Back to the lesson · Step 5 of 7'}).click();
  await press(page, 'Back');
  await atStep(page, 'Step 4 of 7');
  for (let step = 5; step <= 7; step++) {
    await page.keyboard.press('ArrowRight');
    await atStep(page, `Step ${step} of 7`);
  }
  await page.getByText('All claims held').waitFor();
  await page.getByRole('button', {name: 'Next', disabled: true}).waitFor();
  await press(page, 'Restart');
  await atStep(page, 'Step 1 of 7');

  await page.goto(`${ports.web}/?lang=zh#/lessons/ordered`);
  await press(page, '用中文显示本课');
  await atStep(page, '第 1 步，共 7 步 · 轮询发送');
  await press(page, '停止课程');
  await page.locator('.lesson-list').waitFor();
  await until('the lesson has stopped', async () => (await read('lessons')).running === null);
  assert.ok(!JSON.stringify(await read('topics')).includes('orders-round-robin'));
  await page.close();
});

test('a link starts no lesson, and an invalid slide is rejected', async () => {
  await change('POST', 'lesson/control', {action: 'stop'});
  const page = await open({hash: '#/lessons/retry'});
  await page.getByRole('button', {name: 'Start the lesson: Retries'}).waitFor();
  assert.equal((await read('lessons')).running, null);
  const refused = await fetch(`${ports.web}/api/v1/lesson`, {method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{"name":"x"}'});
  assert.equal(refused.status, 400);
  assert.match((await refused.json()).detail, /missing field `title`/);
});
