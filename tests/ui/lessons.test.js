// The page of a lesson beside `rmq-lite demo`: every step of every lesson, in both languages.

import assert from 'node:assert/strict';
import {spawn} from 'node:child_process';
import {once} from 'node:events';
import {after, before, test} from 'node:test';
import {begin, BIN, complaints, end, inspect, LIMIT_MS, LOOKS, open, ports, run} from './kit.js';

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
      if (/(q ends|q 退出)\n$/.test(text)) return text;
    }
  };
  return {told};
}

const linkIn = (text) => new URL(/http:\S+/.exec(text)[0]);

/** Waits until the page has the title, the texts, the drawings and the commands that the terminal shows of a step. */
async function showsTheSame(page, printed) {
  const letters = printed.slice(printed.search(/^\d {2}/m) + 1).replace(/.*\n$/, '').replace(/[\s│─<>]/g, '');
  const shown = () => page.evaluate(() => {
    const step = document.querySelector('.lesson .panel')?.cloneNode(true);
    step?.querySelectorAll('.copy-word').forEach((word) => word.remove());
    return step?.textContent.replace(/[\s<>]/g, '');
  });
  const limit = AbortSignal.timeout(LIMIT_MS);
  while (await shown() !== letters && !limit.aborted) await page.evaluate(() => new Promise(requestAnimationFrame));
  assert.equal(await shown(), letters);
}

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
      while (!/^ {2}(the end|结束)/m.test(step)) {
        step = await told('\n');
        await showsTheSame(page, step);
      }
      await page.goto('about:blank');
    });
  }
  assert.deepEqual(complaints, []);
  await page.close();
});

test('drawings, code and bytes are fit for everybody', async (t) => {
  for (const [at, look] of LOOKS.entries()) {
    const name = at % 3 ? 'transaction' : 'ordered';
    const {origin, hash} = linkIn(await lesson(t, name, '--fast', '--explain', '--lang', look.language.slice(0, 2)).told());
    const page = await open({origin, hash, ...look});
    await page.getByText('commitlog/00000000000000000000 @ 0').waitFor();
    await page.getByRole('tab', {name: 'Python'}).click();
    await page.getByRole('tabpanel', {name: 'Python'}).getByText('producer.send(message').waitFor();
    assert.deepEqual(await inspect(page, `lesson-${name}-${look.width}`), []);
    await page.close();
  }
});

test('messages move on the page, and it follows the reader back', async (t) => {
  const {told} = lesson(t, 'ordered', '--code', 'none', '--lang', 'en');
  const {origin, hash} = linkIn(await told());
  const page = await open({origin, hash});
  await page.getByText('it holds').waitFor();
  await page.evaluate(() => {
    window.counts = new Set();
    new MutationObserver(() => counts.add(document.querySelectorAll('.chip').length)).observe(document.body, {childList: true, subtree: true});
  });
  await showsTheSame(page, await told('\n'));
  assert.ok((await page.evaluate(() => [...counts])).some((count) => count > 0 && count < 12), 'the twelve come one by one');
  const again = await told('b');
  assert.match(again, /^1 {2}Queues in turn/m);
  // Another program may have taken the port in the moment in which it was free.
  if (linkIn(again).origin !== origin) await page.goto(linkIn(again).href);
  await showsTheSame(page, again);
  await page.close();
});

test('a server without a lesson says how to start one, and refuses what is no step', async () => {
  const page = await open({hash: '#/lessons/retry'});
  await page.getByText('rmq-lite demo retry', {exact: true}).waitFor();
  await page.goto(`${ports.web}/#/lessons/x;reboot`);
  await page.getByText('rmq-lite demo', {exact: true}).waitFor();
  const refused = await fetch(`${ports.web}/api/v1/lesson`, {method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{"name":"x"}'});
  assert.equal(refused.status, 400);
  assert.match((await refused.json()).detail, /missing field `title`/);
});
