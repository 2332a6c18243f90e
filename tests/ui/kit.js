// What the console's tests and its benchmark share: one server, one browser, and ways to use both.

import assert from 'node:assert/strict';
import {execFile, spawn} from 'node:child_process';
import {mkdtemp, readdir, readFile, rm} from 'node:fs/promises';
import {connect} from 'node:net';
import {tmpdir} from 'node:os';
import {join} from 'node:path';
import {setImmediate} from 'node:timers/promises';
import {promisify} from 'node:util';
import {gzipSync} from 'node:zlib';
import {chromium} from 'playwright-core';

const UI = new URL('../../ui/', import.meta.url);
export const BIN = process.env.RMQ_LITE_BIN;
const FLAGS = ['--no-sandbox', '--disable-gpu', '--disable-quic', '--no-first-run', '--disable-background-networking',
  '--disable-component-update', '--disable-sync', '--no-proxy-server', '--host-resolver-rules=MAP rebound.example 127.0.0.1'];
/** Reached only when something is broken. */
export const LIMIT_MS = 45_000;

/** Returns a time zone in which `date` is between 06:00 and 07:00. The sign of an `Etc` zone counts hours behind UTC. */
export function morningZone(date) {
  const behind = (date.getUTCHours() + 6) % 24 - 12;
  return `Etc/GMT${behind < 0 ? '' : '+'}${behind}`;
}
// Pages add the date to times of other days, and tests advance the clock by hours. Browser, server and clients inherit the zone.
process.env.TZ = morningZone(new Date());

export const run = promisify(execFile);
let place;
let server;
export let ports;
let browser;
export let context;
export const complaints = [];

/** Starts the executable and waits for its ports file's JSON on stdout. */
async function start(flags) {
  const file = join(place, 'ports.json');
  server = spawn(BIN, ['start', '--ephemeral', '--free-ports', '--until-stdin-closes', '--log', 'error', ...flags,
    '--ports-file', file, '--json'], {stdio: ['pipe', 'pipe', 'inherit'], env: {...process.env, TMPDIR: place}});
  await new Promise((resolve, reject) => {
    server.stdout.once('data', resolve);
    server.once('exit', (code) => reject(new Error(`the server ended with ${code}`)));
  });
  server.removeAllListeners('exit');
  ports = JSON.parse(await readFile(file, 'utf8'));
}

export async function stop() {
  if (server.exitCode !== null) return server.exitCode;
  const ended = new Promise((resolve) => server.once('exit', resolve));
  server.kill('SIGTERM');
  return ended;
}

/** Starts `rmq-lite console -n` for the server until a test ends; returns its origin. */
export function outside(test, ...flags) {
  const child = spawn(BIN, ['console', '-n', ports.namesrv, '--port', '0', ...flags], {stdio: ['ignore', 'pipe', 'inherit']});
  test.after(() => child.kill('SIGTERM'));
  return new Promise((resolve) => child.stdout.once('data', (bytes) => resolve(/http:\S+/.exec(bytes)[0])));
}

export const send = (topic, messages) => run(BIN, ['bench', 'producer', '-n', ports.namesrv, '--topic', topic,
  '--messages', String(messages), '--connections', '1', '--json']);

/** Opens a connection to the broker and returns how to send requests on it; answers are only waited for. */
export async function client() {
  const [host, port] = ports.broker.split(':');
  const socket = connect(Number(port), host);
  await new Promise((resolve, reject) => socket.once('connect', resolve).once('error', reject));
  const call = (code, extFields, body = '') => {
    const header = Buffer.from(JSON.stringify({code, language: 'JAVA', version: 479, opaque: 1, flag: 0, extFields}));
    const lengths = Buffer.alloc(8);
    lengths.writeUInt32BE(4 + header.length + Buffer.byteLength(body));
    lengths.writeUInt32BE(header.length, 4);
    socket.write(Buffer.concat([lengths, header, Buffer.from(body)]));
    return new Promise((resolve) => socket.once('data', resolve));
  };
  const group = ([groupName, topics]) => ({
    groupName, consumeType: 'CONSUME_PASSIVELY', messageModel: 'CLUSTERING', consumeFromWhere: 'CONSUME_FROM_FIRST_OFFSET',
    unitMode: false,
    subscriptionDataSet: [topics].flat().map((topic) => ({topic, subString: '*', subVersion: 1, expressionType: 'TAG', tagsSet: [], codeSet: []})),
  });
  /** Says who it is: a member of these groups, each with its topic or topics. */
  const subscribe = (groups, clientID = 'desk@1') => call(34, {}, JSON.stringify({
    clientID, producerDataSet: [], consumerDataSet: Object.entries(groups).map(group),
  }));
  return {call, subscribe, close: () => socket.destroy()};
}

/** Opens a page of the console. `language` other than English needs a context of its own. */
export async function open({hash = '', width, scheme, language, origin = ports.web} = {}) {
  const own = language && await browser.newContext({locale: language, viewport: {width: 1280, height: 800}});
  const page = await (own ?? context).newPage();
  if (width) await page.setViewportSize({width, height: 800});
  if (scheme) await page.emulateMedia({colorScheme: scheme});
  page.setDefaultTimeout(LIMIT_MS);
  page.on('pageerror', (error) => complaints.push(error.message));
  // What the server refuses is said on the page; the browser notes it, too.
  page.on('console', (line) => { if (line.type() === 'error' && !/status of 4\d\d/.test(line.text())) complaints.push(line.text()); });
  if (process.env.UI_FROM_DISK) await page.route(/\.(js|css)$/, (route) => route.fulfill({path: UI.pathname + new URL(route.request().url()).pathname}));
  await page.goto(`${origin}/${hash}`);
  await page.locator('nav, .sign-in').waitFor();
  return page;
}

/** Asks the server to change something. */
export async function change(method, path, wish) {
  const answer = await fetch(`${ports.web}/api/v1/${path}`, {method, headers: {'Content-Type': 'application/json'}, body: JSON.stringify(wish)});
  assert.equal(answer.status, 200, `${method} ${path}`);
  return answer.json();
}

/**
 * Sends messages over HTTP, one after the other, until the test ends or `stop` is called. Message `n` has the key `order-n`, a tag and a JSON body.
 * Options: `topic` or `topics` (used in turn), `everyMs` (the pause between two), and `message(n)`, whose fields override the defaults.
 * Returns `sent()`, the number so far; `more(count)`, which resolves after that many further messages; and `stop()`.
 */
export function traffic(test, {topic = 'traffic', topics = [topic], everyMs = 50, message = () => ({})} = {}) {
  let [sent, isOn] = [0, true];
  const pause = () => new Promise((resolve) => setTimeout(resolve, everyMs));
  const sending = (async () => {
    for (; isOn; await pause()) {
      await change('POST', 'messages', {
        topic: topics[sent % topics.length], tag: 'created', keys: [`order-${sent}`], body: JSON.stringify({order: sent}), ...message(sent),
      });
      sent += 1;
    }
  })();
  // A failure is reported by `more` or `stop`.
  sending.catch(() => {});
  const stop = () => {
    isOn = false;
    return sending;
  };
  test.after(stop);
  const more = async (count) => {
    for (const goal = sent + count; isOn && sent < goal;) await Promise.race([sending, pause()]);
  };
  return {sent: () => sent, more, stop};
}

/** Returns what axe finds wrong with a page for people who see, hear or move otherwise. The page's policy lets no foreign script
 * in, so it comes by the debugger. */
async function judge(page) {
  const axe = await readFile(new URL(import.meta.resolve('axe-core/axe.min.js')), 'utf8');
  const debug = await page.context().newCDPSession(page);
  if (await page.evaluate(() => !window.axe)) await debug.send('Runtime.evaluate', {expression: axe});
  const {result} = await debug.send('Runtime.evaluate', {
    expression: 'axe.run({resultTypes: ["violations"]}).then(({violations}) => JSON.stringify(violations))', awaitPromise: true, returnByValue: true,
  });
  await debug.detach();
  return JSON.parse(result.value);
}

/** What the server tells. */
export const told = async (path) => (await fetch(`${ports.web}/api/v1/${path}`)).json();

export async function shoot(page, name) {
  if (process.env.KEEP_SHOTS) await page.screenshot({path: join(process.env.KEEP_SHOTS, `${name}.png`), fullPage: true});
}

export const panel = (page, id) => page.locator(`section[aria-labelledby="${id}"]`);
export const row = (page, id, name) => panel(page, id).locator('tbody tr', {has: page.getByRole('link', {name, exact: true})});

export const press = (within, name) => within.getByRole('button', {name, exact: true}).click();

/** Tries something until it says that it has succeeded. */
export async function until(what, attempt) {
  const limit = AbortSignal.timeout(LIMIT_MS);
  while (!await attempt()) {
    assert.ok(!limit.aborted, `timed out waiting until ${what}`);
    // An attempt without I/O would otherwise keep out every event, including the limit.
    await setImmediate();
  }
}

/** Waits until everything is there that a page has asked for. */
async function settled(page) {
  await page.evaluate(() => new Promise((resolve) => requestAnimationFrame(resolve)));
  await page.locator('main .panel:visible').first().waitFor();
  await page.locator('.nothing').getByText('…', {exact: true}).first().waitFor({state: 'detached'});
}

/** Goes to another page of the console. */
export async function visit(page, hash) {
  await page.evaluate((hash) => new Promise((resolve) => {
    if (location.hash === hash) resolve();
    addEventListener('hashchange', () => resolve(), {once: true});
    location.hash = hash;
  }), hash);
  await settled(page);
}

/** Each language in each theme, and each of them at each width. */
export const LOOKS = [
  {language: 'en-US', scheme: 'light', width: 1280}, {language: 'zh-CN', scheme: 'dark', width: 1280},
  {language: 'en-US', scheme: 'dark', width: 360}, {language: 'zh-CN', scheme: 'light', width: 360},
];

/** Returns what is wrong with the look of a page: findings of axe, and boxes that cut their content off. */
export async function inspect(page, name) {
  await shoot(page, name);
  const cut = await page.evaluate(() => [...document.querySelectorAll('html, .panel, .tile, .copy, dialog, label:not(.search)')]
    .filter((box) => box.scrollWidth > box.clientWidth + 1).map((box) => `cut off: ${box.outerHTML.slice(0, 80)}`));
  return [...cut, ...(await judge(page)).map(({id, nodes}) => `${id}: ${nodes[0].html}`)].map((fault) => `${name}: ${fault}`);
}

/** Returns the bytes of the page's files as the server has them, plain and by gzip. Those that are loaded on demand are left out. */
export async function weight() {
  const names = (await readdir(UI, {recursive: true})).filter((name) => /\.(js|css|html|svg)$/.test(name) && !/^(access|on-demand)\//.test(name));
  const files = await Promise.all(names.map(async (name) => Buffer.from(await (await fetch(`${ports.web}/${name}`)).arrayBuffer())));
  const sum = (all) => all.reduce((bytes, file) => bytes + file.length, 0);
  return {plain: sum(files), packed: sum(files.map((file) => gzipSync(file)))};
}

/** The arguments of a producer for 2,000 topics, `load-00000` and so on. */
export const load = (queues) => ['bench', 'producer', '-n', ports.namesrv, '--topic', 'load', '--topics', '2000', '--queues', `${queues}`,
  '--size', '128', '--connections', '1', '--in-flight', '256', '--json'];

/** Makes these topics with a message in each queue, and 500 groups that read four of them each; returns the groups' client. */
export async function crowd(queues) {
  await run(BIN, [...load(queues), '--messages', `${2000 * queues}`]);
  const members = await client();
  const name = (kind, number) => `${kind}-${String(number).padStart(5, '0')}`;
  await members.subscribe(Object.fromEntries(Array.from({length: 500}, (_, at) => [name('group', at), [0, 1, 2, 3].map((of) => name('load', 4 * at + of))])));
  await until('the last group reads its topics', async () => (await told('groups/group-00499')).topics?.length >= 4);
  return members;
}

/** Starts a server with these further flags, and a browser. */
export async function begin(...flags) {
  place = await mkdtemp(join(tmpdir(), 'rmq-lite-ui-'));
  await start(flags);
  browser = await chromium.launch({executablePath: process.env.CHROMIUM, headless: true, args: FLAGS});
  context = await browser.newContext({locale: 'en-US', viewport: {width: 1280, height: 800}});
  await context.grantPermissions(['clipboard-read', 'clipboard-write']);
}

export async function end() {
  await browser?.close();
  if (server) await stop();
  await rm(place, {recursive: true, force: true});
}
