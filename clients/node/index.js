// A whole RocketMQ server for tests, which is asked what has happened instead of slept for. Every method is one call of the
// server's HTTP interface and takes its fields by their names there. index.d.ts describes them.
import { AssertionError } from 'node:assert';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, statSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import * as http from 'node:http';
import * as https from 'node:https';
import { text } from 'node:stream/consumers';
import { getSystemErrorMap, inspect, types } from 'node:util';
import bundled from './bundled.cjs';
import { lease, reportFailed } from './run.js';
import { clientVariables, serverVariables } from './security.js';

// Most pieces of evidence of one kind that an error shows, and most characters of each.
const [SHOWN_MAX, WIDTH_MAX] = [5, 500];
// What an error shows of a message.
const TELLING = ['id', 'tag', 'keys', 'body', 'state'];
// The fields in which a number is milliseconds.
const DURATIONS = ['timeout', 'settle', 'delay', 'advance'];
// Tells a file name from a seed, which has a colon or several lines unless it is empty.
const SEED_FILE = /^(?!.*: ).*\.(ya?ml|jsonl?)$/i;
// The system closes standard input however the test process ends, also by a signal.
const DEFAULT_FLAGS = ['--ephemeral', '--free-ports', '--json', '--until-stdin-closes'];

/** @import { RmqLite as Described } from './index.js' */

/** @implements {Described} */
export class RmqLite {
  #process;
  #ended;
  #lease;

  constructor(env, process, ended) {
    this.env = env;
    this.namesrv = env.NAMESRV_ADDR;
    this.grpc = env.ROCKETMQ_ENDPOINTS;
    this.web = env.RMQ_LITE_WEB;
    this.token = env.RMQ_LITE_WEB_TOKEN || globalThis.process.env.RMQ_LITE_WEB_TOKEN;
    this.accessKey = env.ROCKETMQ_ACCESS_KEY;
    this.secretKey = env.ROCKETMQ_SECRET_KEY;
    this.clock = new Clock(this);
    this.faults = new Faults(this);
    this.#process = process;
    this.#ended = ended;
  }

  static async joinOrStart() {
    const joined = await lease('join');
    joined?.export();
    return joined ? RmqLite.#leased(joined) : await RmqLite.start();
  }

  static #leased(leased) {
    const server = new RmqLite(leased.env);
    server.#lease = leased;
    return server;
  }

  static async start(...flags) {
    const separate = flags.length === 0 && await lease('separate');
    return separate ? RmqLite.#leased(separate) : await RmqLite.#launch({}, flags);
  }

  static async startSecured(security, ...flags) {
    if (security?.acl || Object.keys(security?.users ?? {}).length > 0) return await RmqLite.#launch(security, flags);
    throw new TypeError('a secured server needs `users` or `acl`');
  }

  static async #launch(security, flags) {
    const variables = serverVariables(flags, security);
    const named = process.env.RMQ_LITE_BIN;
    const binary = named || bundled.bundledBinary() || 'rmq-lite';
    const label = named ? `${binary} (from RMQ_LITE_BIN)` : binary;
    let server;
    try {
      server = spawn(binary, ['start', ...defaultFlags(flags), ...flags], {
        stdio: ['pipe', 'pipe', 'inherit'],
        env: { RMQ_LITE_LOG: 'error', ...process.env, ...variables },
        // Ctrl-C is for the tests, which may still need the server to end well.
        detached: true,
        windowsHide: true,
      });
    } catch (cause) {
      // Node.js emits the common system errors, and throws the others, such as ENOTDIR.
      throw cause instanceof TypeError ? cause : cannotRun(label, named, cause);
    }
    const ended = once(server, 'exit').catch(cause => {
      throw cannotRun(label, named, cause);
    });
    const ready = await Promise.race([firstLine(server.stdout), ended.then(() => '')]);
    if (parseEnv(ready)) {
      // A test process that forgets the server can end, and the server with it.
      server.unref();
      return new RmqLite(clientVariables(JSON.parse(ready), variables.RMQ_LITE_WEB_TOKEN), server, ended);
    }
    server.stdin.destroy();
    if (ready) {
      // Another program need not stop when its standard input closes.
      server.kill('SIGKILL');
      await ended;
      const line = JSON.stringify(ready.split('\n')[0].trim().slice(0, WIDTH_MAX));
      throw new Error(`${label} printed ${line} instead of the server's addresses; check that it is rmq-lite`);
    }
    const [code] = await ended;
    throw new Error(`${label} exited with code ${code} during startup; see its standard error`);
  }

  static attach(web, options) {
    const { namesrv = '', grpc = '', token = '' } = checked(options);
    consoleUrl(web);
    const env = {
      NAMESRV_ADDR: namesrv,
      ROCKETMQ_NAMESRV_ADDR: namesrv,
      ROCKETMQ_NAME_SERVER: namesrv,
      SPRING_CLOUD_STREAM_ROCKETMQ_BINDER_NAME_SERVER: namesrv,
      ROCKETMQ_ENDPOINTS: grpc,
      ROCKETMQ_PRODUCER_ENDPOINTS: grpc,
      ROCKETMQ_PUSH_CONSUMER_ENDPOINTS: grpc,
      RMQ_LITE_WEB: web.replace(/\/+$/, ''),
    };
    const server = new RmqLite(Object.fromEntries(Object.entries(env).filter(([, value]) => value)));
    server.token = token || server.token;
    return server;
  }

  static connect() {
    if (process.env.RMQ_LITE_WEB) return new RmqLite({ ...process.env });
    throw new Error('RMQ_LITE_WEB is not set: set it, or start the tests with `rmq-lite run -- ...`');
  }

  async close() {
    await this.#lease?.release();
    this.#process?.ref();
    this.#process?.stdin.destroy();
    await this.#ended;
  }

  async [Symbol.asyncDispose]() {
    await this.close();
  }

  async reportFailure(test) {
    await reportFailed(test, this.web);
  }

  async reportIfFailed(context) {
    const { task } = context;
    if (task) {
      if (vitestFailed(task)) await this.reportFailure(vitestName(task));
    } else if (context.error) {
      await this.reportFailure(context.fullName ?? context.name);
    }
  }

  async awaitMessages(topic, wanted) {
    return found(await this.request('POST', '/await', waitFields({ topic, ...conditions(wanted) })));
  }

  async expect(topic, expected) {
    return found(await this.request('POST', '/expect', waitFields({ topic, ...withoutInfinite('max', conditions(expected)) })));
  }

  async idle(what = {}) {
    return (await this.request('POST', '/idle', waitFields(conditions(what)))).groups;
  }

  async send(topic, body, more) {
    const binary = asBytes(body);
    const bytes = binary && { body: binary.toString('base64'), body_encoding: 'base64' };
    const { messages } = await this.request('POST', '/messages', fields({ topic, body, ...checked(more), ...bytes }));
    return messages[0];
  }

  async reset(but = {}) {
    await this.request('POST', '/reset', checked(but));
  }

  async snapshot(name) {
    await this.request('POST', '/snapshot', { name });
  }

  async restore(name) {
    await this.request('POST', '/restore', { name });
  }

  async seed(lines) {
    const isFile = lines instanceof URL || (typeof lines === 'string' && SEED_FILE.test(lines));
    const { warnings = [] } = await this.request('POST', '/seed', isFile ? await readFile(lines) : lines);
    for (const warning of warnings) process.emitWarning(`rmq-lite seed: ${warning}`);
  }

  async export() {
    return await this.request('GET', '/export');
  }

  async doctor() {
    return (await this.request('GET', '/doctor')).findings;
  }

  async createUser(name, secret, allow = {}) {
    const path = `/acl/users/${encodeURIComponent(name)}`;
    const policies = Object.entries(checked(allow)).map(([resource, actions]) => ({ resource, actions }));
    // If the user exists and cannot be deleted, the next call fails.
    await this.request('DELETE', path).catch(() => {});
    await this.request('POST', '/acl/users', { name, password: secret });
    if (policies.length > 0) await this.request('POST', `${path}/policies`, { policies });
  }

  async request(method, path, body) {
    if (!this.web) throw new Error('this server has no HTTP API: start it without --headless');
    const { protocol, origin, pathname } = consoleUrl(this.web);
    const basic = this.secretKey && `Basic ${Buffer.from(`${this.accessKey}:${this.secretKey}`).toString('base64')}`;
    // Node.js writes each character of a header as one byte, unless the body is a string.
    const credentials = this.token ? Buffer.from(`Bearer ${this.token}`).toString('latin1') : basic;
    const authorization = credentials && { Authorization: credentials };
    const ca = protocol === 'https:' && (this.env.RMQ_LITE_TLS_CA || process.env.RMQ_LITE_TLS_CA);
    // This can throw, and an abandoned request would later emit an unhandled error.
    const content = typeof body === 'string' ? body : asBytes(body) ?? (body && JSON.stringify(body, replacer));
    // Unlike fetch, this has no time-out of its own and no pool of connections that keeps a test process alive.
    const call = (protocol === 'https:' ? https : http).request(`${origin}${pathname.replace(/\/+$/, '')}/api/v1${path}`, {
      method,
      agent: false,
      ca: ca ? await readFile(ca) : undefined,
      headers: { 'Content-Type': 'application/json', ...authorization },
    });
    call.end(typeof content === 'string' ? Buffer.from(content) : content);
    const [response] = await once(call, 'response');
    /** @type {any} */
    let answer = await text(response);
    try {
      if (response.headers['content-type'] !== 'application/jsonl') answer = JSON.parse(answer);
    } catch {
      throw new Error(`${this.web} is not an rmq-lite server: status ${response.statusCode} without JSON`);
    }
    if (response.statusCode === 200) return answer;
    const message = sentence(answer);
    const isUnmet = [408, 409].includes(response.statusCode);
    const error = isUnmet ? new AssertionError({ message }) : new Error(message);
    throw Object.defineProperty(error, 'problem', { value: answer });
  }
}

class Clock {
  #server;

  constructor(server) {
    this.#server = server;
  }

  async advance(span, options) {
    return await this.#server.request('POST', '/clock', fields({ advance: span, ...checked(options) }));
  }

  async advanceToNext(what = 'any', options = {}) {
    return await this.#server.request('POST', '/clock', { advance_to_next: what, ...checked(options) });
  }

  async to(time, options) {
    return await this.#server.request('POST', '/clock', { to: time, ...checked(options) });
  }

  async freeze(frozen = true) {
    return await this.#server.request('POST', '/clock', { freeze: frozen });
  }

  async reset() {
    return await this.#server.request('POST', '/clock', { reset: true });
  }
}

class Faults {
  #server;

  constructor(server) {
    this.#server = server;
  }

  async add(name, rule) {
    const { when, then } = checked(rule);
    const fault = { name, ...rule, when: withoutInfinite('times', when), then: then && fields(then) };
    return await this.#server.request('POST', '/faults', fault);
  }

  async remove(name) {
    await this.#server.request('DELETE', name === undefined ? '/faults' : `/faults/${encodeURIComponent(name)}`);
  }

  async list() {
    return (await this.#server.request('GET', '/faults')).faults;
  }
}

/**
 * Returns the error for an executable that the system did not start.
 * @param {string} label
 * @param {string | undefined} named the value of RMQ_LITE_BIN
 * @param {any} cause
 * @returns {Error}
 */
function cannotRun(label, named, cause) {
  if (!named) {
    const remedy = 'add rmq-lite to your PATH, or set RMQ_LITE_BIN to the executable';
    return new Error(`cannot run ${label}: ${remedy}; the npm packages that \`make dist\` builds include it`, { cause });
  }
  const isDirectory = existsSync(named) && statSync(named).isDirectory();
  const reason = isDirectory ? 'it is a directory' : getSystemErrorMap().get(cause.errno)?.[1] ?? cause.message;
  return new Error(`cannot run ${label}: ${reason}; set the variable to the rmq-lite executable, or unset it`, { cause });
}

/**
 * Returns the variables in the line that a server prints when it is ready, or undefined for any other text.
 * @param {string} line
 * @returns {Record<string, string> | undefined}
 */
function parseEnv(line) {
  try {
    const { env } = JSON.parse(line);
    return env && typeof env === 'object' ? env : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the library's flags, except those that the server would reject beside the caller's.
 * @param {string[]} flags
 * @returns {string[]}
 */
function defaultFlags(flags) {
  const given = flags.map(flag => String(flag).split('=')[0]);
  if (given.includes('--data-dir')) given.push('--ephemeral');
  return DEFAULT_FLAGS.filter(flag => !given.includes(flag));
}

/**
 * @param {string} web
 * @returns {URL}
 */
function consoleUrl(web) {
  if (/^https?:\/\/[^/]/i.test(web) && URL.canParse(web)) return new URL(web);
  throw new TypeError(`the console's URL must look like http://localhost:8082, not "${web}"`);
}

/**
 * Returns the fields of a request that waits. Vitest and Jest end a test after 5 s, the server's default timeout, which would
 * hide the server's explanation.
 * @param {Record<string, unknown>} request
 * @returns {Record<string, unknown>}
 */
function waitFields(request) {
  const timeout = process.env.VITEST || process.env.JEST_WORKER_ID ? '4s' : undefined;
  return fields({ ...request, timeout: request.timeout ?? timeout });
}

// Returns a method's options, or throws if spreading would lose them. `condition && { ... }` gives a falsy value, and
// `map` passes an index.
function checked(options) {
  return !options || typeof options === 'number' ? {} : named(options);
}

// As `checked`, but a number would be a count or a timeout that the assertion ignores.
function conditions(options) {
  return typeof options === 'number' ? named(options) : checked(options);
}

function named(options) {
  const hasFields = typeof options === 'object' && !(Symbol.iterator in options) && Object.keys(options).length > 0;
  if (hasFields || typeName(options) === 'Object') return options;
  throw new TypeError(`the options must be an object with named fields, not ${inspect(options)}`);
}

// An upper limit of Infinity is the same as no limit.
function withoutInfinite(limit, options) {
  return options?.[limit] === Infinity ? { ...options, [limit]: undefined } : options;
}

// JSON.stringify writes NaN and Infinity as null, which the server reads as not set.
function finite(name, value) {
  if (typeof value !== 'number' || Number.isFinite(value)) return value;
  throw new TypeError(`"${name}" must be a finite number, not ${value}`);
}

// Returns the bytes of an ArrayBuffer or of any view of one, and undefined for other values.
function asBytes(value) {
  if (ArrayBuffer.isView(value)) return Buffer.from(value.buffer, value.byteOffset, value.byteLength);
  return types.isAnyArrayBuffer(value) ? Buffer.from(value) : undefined;
}

// JSON.stringify writes most built-in objects as {}. This converts a Map and a Set, and rejects the others.
function asJson(name, value) {
  if (types.isMap(value)) return Object.fromEntries(/** @type {Map<string, unknown>} */ (value));
  if (types.isSet(value)) return [...value];
  const type = typeName(value);
  if (!['Object', 'Array'].includes(type) && typeof value === 'object' && JSON.stringify(value) === '{}') {
    throw new TypeError(`JSON cannot encode the ${type} in "${name || 'body'}"; await it, or convert it to plain data`);
  }
  return finite(name, value);
}

/** @this {Record<string, unknown>} the object that holds the value, in which a Date is not yet converted to text or null */
function replacer(name, value) {
  if (value === null && types.isDate(this[name])) throw new TypeError(`"${name}" must be a valid date`);
  return asJson(name, value);
}

function typeName(value) {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

// Returns the fields of a request as the server reads them: milliseconds get a unit, and other numbers become text.
function fields(request) {
  return Object.fromEntries(Object.entries(request).map(([name, value]) => {
    if (name === 'property' && value && typeof value === 'object') {
      const asText = ([key, it]) => [key, ['number', 'boolean'].includes(typeof it) ? String(finite(key, it)) : it];
      return [name, Object.fromEntries(Object.entries(asJson(name, value)).map(asText))];
    }
    if (typeof finite(name, value) !== 'number') return [name, value];
    if (DURATIONS.includes(name)) return [name, `${Math.round(value)}ms`];
    return [name, ['key', 'tag', 'body_contains'].includes(name) ? String(value) : value];
  }));
}

/** Whether the test will end as failed. Vitest retries, and inverts the state of `test.fails`, only after `afterEach`. */
function vitestFailed({ fails, retry, result }) {
  if (fails) return result?.state === 'pass';
  // A condition may prevent the retry, so any attempt can be the last.
  const retries = typeof retry === 'number' ? retry : (!retry?.condition && retry?.count) || 0;
  return result?.state === 'fail' && (result.retryCount ?? 0) >= retries;
}

function vitestName(task) {
  const names = [];
  for (let it = task; it && it !== task.file; it = it.suite) names.unshift(it.name);
  return [task.file?.name, ...names].filter(Boolean).join(' > ');
}

async function firstLine(stream) {
  let line = '';
  for await (const part of stream.setEncoding('utf8')) {
    line += part;
    if (line.includes('\n')) break;
  }
  return line;
}

// The messages; what else is known about them is not enumerable, so that tests can compare them with a plain array.
function found({ messages, matched, cursor, truncated = false }) {
  const more = { matched: { value: matched }, cursor: { value: cursor }, truncated: { value: truncated } };
  return Object.defineProperties(messages, more);
}

function sentence(problem) {
  const lines = [problem.detail];
  for (const [name, evidence] of Object.entries(problem)) {
    // The sentence already has the violations and the doctor's findings.
    if (!Array.isArray(evidence) || name === 'violations' || name === 'findings') continue;
    for (const it of evidence.slice(0, SHOWN_MAX)) {
      lines.push(`  ${name}: ${JSON.stringify(it, it.body === undefined ? null : TELLING)}`.slice(0, WIDTH_MAX));
    }
  }
  return lines.join('\n');
}
