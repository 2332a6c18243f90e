// What the console weighs, how soon it is seen and answers, and what an open page costs the server. Prints the rows of the table in
// docs/performance.md, in about a minute. Linux only. RATE is the load, in messages a second.
//
//     RMQ_LITE_BIN=target/release/rmq-lite tests/ui/run.sh --bench

import {spawn} from 'node:child_process';
import {readFileSync} from 'node:fs';
import {setTimeout as sleep} from 'node:timers/promises';
import {begin, BIN, context, crowd, end, load, open, ports, told, visit, weight} from '../tests/ui/kit.js';

const RATE = process.env.RATE ?? '50000';
/** One page costs less than the load varies, so each of its requests is made so many times, and the difference divided by it. */
const COPIES = 10;

const print = (...cells) => console.log(`| ${cells.join(' | ')} |`);
const median = (all) => Math.round(all.toSorted((one, other) => one - other)[all.length >> 1]);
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

/** Returns the median time to the first contentful paint of a path, with an empty cache. */
async function paint(page, path) {
  const debug = await context.newCDPSession(page);
  const times = [];
  for (let round = 0; round < 7; round += 1) {
    await page.goto('about:blank');
    await debug.send('Network.clearBrowserCache');
    await page.goto(ports.web + path);
    times.push(await page.evaluate(() => new Promise((resolve) => new PerformanceObserver((all) =>
      all.getEntriesByName('first-contentful-paint').forEach(({startTime}) => resolve(startTime))).observe({type: 'paint', buffered: true}))));
  }
  return median(times);
}

/** Returns the median time from a click on a column's head until the sorted table is painted. */
async function sorting(page) {
  await visit(page, '#/topics');
  const times = [];
  for (let round = 0; round < 9; round += 1) {
    times.push(await page.locator('.sort').first().evaluate((button) => new Promise((resolve) => {
      const began = performance.now();
      button.click();
      requestAnimationFrame(() => setTimeout(() => resolve(performance.now() - began)));
    })));
  }
  return median(times);
}

/** Measures a page from one of its looks at the server to the next. */
async function cost(page, hash) {
  const ending = new AbortController();
  const repeat = async (url) => { for (let copy = 1; copy < COPIES; copy += 1) await drain(url, ending.signal); };
  const listen = (request) => request.url().includes('/events') && Array.from({length: COPIES - 1}, () => drain(request.url(), ending.signal));
  const copies = [];
  const copy = (request) => !/\/(doctor|events)|since=/.test(request.url()) && request.url().includes('/api/') && copies.push(repeat(request.url()));
  page.on('request', listen);
  await visit(page, hash);
  let period;
  const measured = await during(async () => {
    const began = performance.now();
    page.on('request', copy);
    await page.evaluate(() => document.dispatchEvent(new Event('changed')));
    // The page asks the doctor at every tenth look.
    if (hash === '#/') copies.push(drain(`${ports.web}/api/v1/doctor`));
    await page.waitForRequest(/overview\?since=/);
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
  const page = await open();
  const word = await paint(page, '/healthz');
  print('first paint, empty cache', `${await paint(page, '/')} ms (a page of one word: ${word} ms)`, '≤ 100');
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
  const alone = await during(() => sleep(6000));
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
