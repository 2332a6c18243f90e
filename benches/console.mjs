// What the console weighs, how soon it is seen and answers, and what an open page costs the server. Prints the rows of the table in
// docs/performance.md, in a few minutes. Linux only. RATE is the load, in messages a second; MESSAGES is the length of the topic that is
// scrolled, and ten million take about 3 GB in TMPDIR.
//
//     RMQ_LITE_BIN=target/release/rmq-lite tests/ui/run.sh --bench

import {spawn} from 'node:child_process';
import {readFileSync} from 'node:fs';
import {createServer} from 'node:http';
import {setTimeout as sleep} from 'node:timers/promises';
import {begin, BIN, context, crowd, end, load, open, ports, press, run, told, visit, weight} from '../tests/ui/kit.js';

const RATE = process.env.RATE ?? '50000';
const MESSAGES = Number(process.env.MESSAGES ?? 10_000_000);
/** One page costs less than the load varies, so each of its requests is made so many times, and the difference divided by it. */
const COPIES = 10;

const print = (...cells) => console.log(`| ${cells.join(' | ')} |`);
const quantile = (all, share) => Math.round(all.toSorted((one, other) => one - other)[Math.floor(all.length * share)]);
const median = (all) => quantile(all, 0.5);
const drain = (url, signal) => fetch(url, {signal}).then(({body}) => body.pipeTo(new WritableStream())).catch(() => {});

/** Returns the percentage of a core that the server takes during some work, and the messages a second that it stores. */
async function during(work) {
  const look = async () => {
    const {broker} = await told('cluster');
    const [user, system] = readFileSync(`/proc/${ports.pid}/stat`, 'utf8').split(') ')[1].split(' ').slice(11, 13).map(Number);
    return {ticks: user + system, messages: broker.messages_in, at: performance.now()};
  };
  const [first, , last] = [await look(), await work(), await look()];
  const seconds = (last.at - first.at) / 1000;
  return {seconds, percent: (last.ticks - first.ticks) / seconds, rate: Math.round((last.messages - first.messages) / seconds)};
}

/** Loads a page with an empty cache; returns the time to its first contentful paint, and until it has this element. */
async function paint(page, url, selector) {
  const debug = await context.newCDPSession(page);
  await debug.send('Network.clearBrowserCache');
  await debug.detach();
  await page.goto(url, {waitUntil: 'commit'});
  return page.evaluate(async (selector) => {
    const painted = await new Promise((resolve) => new PerformanceObserver((all) =>
      all.getEntriesByName('first-contentful-paint').forEach(({startTime}) => resolve(startTime))).observe({type: 'paint', buffered: true}));
    while (!document.querySelector(selector)) await new Promise(requestAnimationFrame);
    return [painted, performance.now()];
  }, selector);
}

/** Loads the console and a page of one word in turns. A new tab has to start its renderer, whatever the page. */
async function paints() {
  const server = createServer((_, answer) => answer.setHeader('Content-Type', 'text/html').end('<!doctype html><p>word'));
  await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
  const pages = [[ports.web, '.tiles'], [`http://127.0.0.1:${server.address().port}`, 'p']];
  const cases = {'in a new tab': [[], []], 'loaded again in that tab': [[], []]};
  for (let round = 0; round < 9; round += 1) {
    for (const [at, [url, selector]] of pages.entries()) {
      const page = await context.newPage();
      for (const times of Object.values(cases)) {
        // Until the browser is done with what came before.
        await sleep(500);
        times[at].push(await paint(page, url, selector));
      }
      await page.close();
    }
  }
  server.close().closeAllConnections();
  const of = (times, at) => median(times.map((both) => both[at]));
  for (const [name, [ours, word]] of Object.entries(cases)) {
    print(`first paint with an empty cache, ${name}`, `${of(ours, 0)} ms (a page of one word: ${of(word, 0)} ms); figures after ${of(ours, 1)} ms`, '≤ 100');
  }
}

/** Fills a topic, and scrolls through 20 pages of it at its newest message, amid it, and at its oldest. */
async function scrolling() {
  await run(BIN, ['bench', 'producer', '-n', ports.namesrv, '--topic', 'long', '--messages', `${MESSAGES}`, '--size', '16', '--in-flight', '256', '--json']);
  const stored = async (newest) => (await told(`messages?topic=long&max=1&newest=${newest}`)).messages[0].stored_ms;
  const middle = new Date((await stored(true) + await stored(false)) / 2).toISOString();
  for (const [name, query] of [['newest', ''], ['middle', `until=${middle}`], ['oldest', 'order=oldest']]) {
    const page = await open({hash: `#/topics/long?${query}`});
    await press(page, /^Load (older|newer) messages$/);
    const {frames, answers, rows} = await page.evaluate(async () => {
      const answers = () => performance.getEntriesByType('resource').filter(({name}) => /(before|since)=/.test(name)).map(({duration}) => duration);
      const frames = [];
      for (let before = await new Promise(requestAnimationFrame); answers().length < 20 && document.querySelector('.later');) {
        scrollBy(0, 100);
        const now = await new Promise(requestAnimationFrame);
        frames.push(now - before);
        before = now;
      }
      return {frames, answers: answers(), rows: document.querySelectorAll('.listed tbody tr').length};
    });
    print(`scrolling ${MESSAGES.toLocaleString('en')} messages from the ${name}`,
      `a page in ${median(answers)} ms; frames ${median(frames)} ms, p99 ${quantile(frames, 0.99)} ms; ${rows} rows`, 'frames ≤ 50');
    await page.close();
  }
}

/** Returns the median time from a click on a column's head until the sorted table is painted. */
async function sorting(page) {
  await visit(page, '#/topics');
  const times = [];
  for (let round = 0; round < 9; round += 1) {
    times.push(await page.locator('.sort').first().evaluate((button) => new Promise((resolve) => {
      const began = performance.now();
      const table = button.closest('table');
      new MutationObserver((_, watch) => {
        if (table.ariaBusy === 'true') return;
        watch.disconnect();
        requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - began)));
      }).observe(table, {attributeFilter: ['aria-busy']});
      button.click();
    })));
  }
  return median(times);
}

/** Measures a page over three of its looks at the server. */
async function cost(page, hash) {
  const ending = new AbortController();
  const copies = [];
  const repeat = async (url) => { for (let copy = 1; copy < COPIES; copy += 1) await drain(url, ending.signal); };
  const listen = (request) => request.url().includes('/events') && Array.from({length: COPIES - 1}, () => drain(request.url(), ending.signal));
  const copy = (request) => /\/api\/v1\/(?!doctor|events)/.test(request.url()) && copies.push(repeat(request.url()));
  const look = () => page.waitForRequest(/overview/);
  await page.goto('about:blank');
  page.on('request', listen);
  await page.goto(`${ports.web}/${hash}`);
  await sleep(3000);
  await look();
  page.on('request', copy);
  let period;
  const measured = await during(async () => {
    const began = performance.now();
    for (let round = 0; round < 3; round += 1) {
      // The stream asks the doctor at every tenth look, and the first page after it.
      copies.push(drain(`${ports.web}/api/v1/doctor`), hash === '#/' && drain(`${ports.web}/api/v1/doctor`));
      await look();
    }
    period = (performance.now() - began) / 1000;
    page.off('request', copy).off('request', listen);
    await Promise.all(copies);
  });
  ending.abort();
  return {...measured, period};
}

await begin();
let producer;
try {
  const {plain, packed} = await weight();
  print('all files of the page', `${Math.round(plain / 1000)} KB, ${Math.round(packed / 1000)} KB by gzip`, '≤ 200 KB compressed');
  await paints();
  const page = await open();
  print('an idle server with an open page', `${(await during(() => sleep(11_000))).percent.toFixed(1)} % of a core`, 'nothing measurable');

  await page.goto('about:blank');
  await crowd(4);
  await page.goto(ports.web);
  print('sorting 2,000 topics, click to paint', `${await sorting(page)} ms`, '≤ 50');
  producer = spawn(BIN, [...load(4), '--rate', RATE, '--duration', '600'], {stdio: 'ignore'});
  await sleep(3000);
  const costs = [];
  for (const [name, hash] of [['Overview', '#/'], ['Messages, of all topics', '#/messages'], ['Live', '#/live']]) costs.push([name, await cost(page, hash)]);
  await page.close();
  const alone = await during(() => sleep(15_000));
  print('2,000 topics and 500 groups under load, no page', `${alone.percent.toFixed(1)} % of a core at ${alone.rate} messages/s`, '–');
  for (const [name, {percent, seconds, period, rate}] of costs) {
    // The copies may have taken longer than the page's period, to which they belong.
    const more = (percent - alone.percent) * seconds / period / COPIES;
    print(`more for the page ${name}`, `${more.toFixed(1)} % at ${rate}/s`, '≤ 2 %');
  }
} finally {
  producer?.kill();
  await end();
}

await begin();
await scrolling().finally(end);
