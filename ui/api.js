// The part of /api/v1 that this page uses. Its types are generated into api-types.d.ts.

import {say, sayCoded} from './words.js';

/** @import {Clock, ClockRequest, ConnectedClient, ConsumeResult, DeadLetterOrigins, DeadLettersPage} from './api-types.js' */
/** @import {DelayedMessage, DelayedMessagePage, DeletedTopic, FaultList, Findings, GroupDetail, GroupPage} from './api-types.js' */
/** @import {HalfMessage, HalfMessagePage, LostLines, MessageWithTimeline, Messages, MovedOffsets, NewMessage} from './api-types.js' */
/** @import {Overview, QueueLock, RecordedAnswer, RecordedRequest, Replication, ReplicationRequest, Resent} from './api-types.js' */
/** @import {ResetOffsetsRequest, RunningClient, SentMessages, Timeline, TopicDetail, TopicPage, TopicRequest} from './api-types.js' */

/** How long an answer may take that waits for nothing. */
const LIMIT_MS = 15_000;
/** The same for one that waits for a client. */
const WAIT_LIMIT_MS = 25_000;

/** Where the `--web-token` is kept, until the window is closed. */
const TOKEN = 'token';
/** Where the token of a user's session is kept, for all tabs. Unlike a cookie, it reaches no other port of this host. */
const SESSION = 'session';
/** The pause before a broken stream of events is opened again. */
const RECONNECT_MS = 1000;

/** The name of the event that tells the page that something was changed from here. */
export const CHANGED = 'changed';
/** The name of the event that asks for a sign-in. Its `detail` is the code of the server's 401. */
export const SIGNED_OUT = 'signed-out';

const token = () => sessionStorage.getItem(TOKEN) ?? localStorage.getItem(SESSION);
export const hasToken = () => token() !== null;

/** What the server answers instead of doing what it was asked for. */
class Refusal extends Error {
  /** @param {string} code @param {string} message fit for a person */
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/**
 * Asks for one resource, or for something to be done; throws an Error whose message is fit for a person.
 * @template T
 * @param {string} path below /api/v1/
 * @param {RequestInit} how
 * @returns {Promise<T>}
 */
async function ask(path, how) {
  return (await request(`/api/v1/${path}`, how)).json();
}

/** Returns an answer that is no refusal. @param {string} url @param {RequestInit} how */
async function request(url, how) {
  const sent = token();
  const headers = {...sent && {Authorization: `Bearer ${sent}`}, ...how.headers};
  // A browser words its own errors in English.
  const answer = await fetch(url, {...how, headers}).catch((cause) => { throw new DOMException(say`The server is not responding`, cause.name); });
  if (answer.ok) return answer;
  const problem = await answer.json().catch(() => ({}));
  if (['sign-in-required', 'token-invalid', 'read-token-required'].includes(problem.code) && sent === token()) forgetToken(problem.code);
  // The line is that of the JSON which this page wrote, not of the user's input.
  const sentence = problem.code === 'error-at-line' ? problem.params.cause : problem;
  throw new Refusal(problem.code, problem.detail ? sayCoded(sentence) : say`the server responded with status ${answer.status}`);
}

/** @param {string} code */
function forgetToken(code) {
  sessionStorage.removeItem(TOKEN);
  localStorage.removeItem(SESSION);
  document.dispatchEvent(new CustomEvent(SIGNED_OUT, {detail: code}));
}

/** @template T @param {string} path @returns {Promise<T>} */
export const read = (path) => ask(path, {signal: AbortSignal.timeout(LIMIT_MS), cache: 'no-store'});

/** Reads a list right after the overview, whose rows the server may use again. @template T @param {string} path @returns {Promise<T>} */
const readRecent = (path) => ask(path, {signal: AbortSignal.timeout(LIMIT_MS), cache: 'no-store', headers: {'Cache-Control': 'max-age=1'}});

/** @template T @param {string} method @param {string} path @param {object} [wish] @returns {Promise<T>} */
export async function change(method, path, wish) {
  try {
    const answer = await ask(path, {method, headers: {'Content-Type': 'application/json'}, body: wish && JSON.stringify(wish)});
    document.dispatchEvent(new Event(CHANGED));
    return answer;
  } catch (cause) {
    if (!(cause instanceof Refusal) || cause.code !== 'token-required') throw cause;
    const said = prompt(cause.message);
    if (!said) throw cause;
    sessionStorage.setItem(TOKEN, said);
    return change(method, path, wish);
  }
}

/** @param {string} name @param {string} password */
export async function signIn(name, password) {
  const session = /** @type {import('./api-types.js').NewSession} */ (await change('POST', 'session', {name, password}));
  localStorage.setItem(SESSION, session.token);
}

/** Keeps a `--web-token` if the server accepts it. @param {string} given */
export async function useToken(given) {
  await ask('cluster', {headers: {Authorization: `Bearer ${given}`}});
  sessionStorage.setItem(TOKEN, given);
}

/** The token is forgotten even if the server does not respond. */
export const signOut = () => ask('session', {method: 'DELETE', signal: AbortSignal.timeout(LIMIT_MS)}).finally(() => forgetToken('sign-in-required'));

/** @param {string} url */
export const file = async (url) => (await request(url, {})).blob();

/** Calls `tell` with each line of a response. @param {Response} answer @param {(line: string) => void} tell */
async function eachLine(answer, tell) {
  const reader = answer.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; reader;) {
    const {done, value} = await reader.read();
    if (done) return;
    const lines = (rest + value).split('\n');
    rest = lines.pop() ?? '';
    lines.forEach(tell);
  }
}

/** Opens a stream of events. An `EventSource` cannot send a token, so with one an object takes its place that has the part which
 * this console uses; its `error` event has the server's refusal as `data`. @param {string} path @returns {EventSource} */
export function events(path) {
  if (!hasToken()) return new EventSource(`/api/v1/${path}`);
  const closing = new AbortController();
  const source = /** @type {any} */ (Object.assign(new EventTarget(), {close: () => closing.abort()}));
  const emit = (/** @type {string} */ type, data = '') => {
    if (closing.signal.aborted) return;
    const event = new MessageEvent(type, {data});
    source[`on${type}`]?.(event);
    source.dispatchEvent(event);
  };
  /** @type {Record<string, string>} */
  let fields = {id: ''};
  const take = (/** @type {string} */ line) => {
    const [, name, value] = /^(\w+): ?(.*)/s.exec(line) ?? [];
    if (name) fields[name] = value;
    if (line) return;
    if (fields.data) emit(fields.event ?? 'message', fields.data);
    fields = {id: fields.id};
  };
  const connect = async () => {
    const failure = await request(`/api/v1/${path}`, {signal: closing.signal, headers: {'Last-Event-ID': fields.id}}).then((answer) => {
      emit('open');
      fields = {id: fields.id};
      return eachLine(answer, take);
    }).catch((cause) => cause);
    emit('error', failure instanceof Refusal ? failure.message : '');
    if (!(failure instanceof Refusal) && !closing.signal.aborted) setTimeout(connect, RECONNECT_MS);
  };
  connect();
  return source;
}

/** @param {string} name */
const part = encodeURIComponent;

/** @param {Record<string, string | undefined>} wish */
export const query = (wish) => new URLSearchParams(Object.entries(wish).flatMap(([name, value]) => (value ? [[name, value]] : []))).toString();

/** @returns {Promise<Overview>} */
export const overview = () => read('overview?lists=false');

/** @param {Record<string, string>} wish @returns {Promise<TopicPage>} */
export const topics = (wish) => readRecent(`topics?page=true&${query(wish)}`);

/** @param {Record<string, string>} wish @returns {Promise<GroupPage>} */
export const groups = (wish) => readRecent(`groups?page=true&${query(wish)}`);

/** @param {Record<string, string>} wish @returns {Promise<DeadLettersPage>} */
export const deadLetters = (wish) => read(`dead-letters?page=true&${query(wish)}`);

/** @param {string} name @returns {Promise<TopicDetail>} */
export const topic = (name) => read(`topics/${part(name)}`);

/** @param {string} name @param {TopicRequest} wish @returns {Promise<TopicDetail>} */
export const putTopic = (name, wish) => change('PUT', `topics/${part(name)}`, wish);

/** @param {string} name @returns {Promise<DeletedTopic>} */
export const deleteTopic = (name) => change('DELETE', `topics/${part(name)}`);

/** Deletes a topic's messages. @param {string} name @returns {Promise<DeletedTopic>} */
export const emptyTopic = (name) => change('POST', `topics/${part(name)}/empty`, {});

/** A page of the messages of a topic or of all, the newest one last. @param {string} topic @param {Record<string, string>} wish
 * @param {Overview | null} overview a cluster elsewhere is asked topic by topic @returns {Promise<Messages>} */
export const messages = (topic, wish, overview) =>
  read(overview?.server.cluster ? `topics/${part(topic)}/messages?${query(wish)}` : `messages?${query({...wish, topic})}`);

/** @param {string} id @returns {Promise<MessageWithTimeline>} */
export const message = (id) => read(`messages/${part(id)}`);

/** Where a message is to be had as it is in the log. @param {string} id */
export const record = (id) => `/api/v1/messages/${part(id)}/record`;

/** @param {NewMessage} message @returns {Promise<SentMessages>} */
export const send = (message) => change('POST', 'messages', message);

/** @param {string} name @returns {Promise<GroupDetail>} */
export const group = (name) => read(`groups/${part(name)}`);

/** Makes a group that goes on where another one does. @param {string} name @param {string} copy */
export const cloneGroup = (name, copy) => change('POST', `groups/${part(name)}/clone`, {to: copy});

/** @param {string} name */
export const deleteGroup = (name) => change('DELETE', `groups/${part(name)}`);

/** Asks a consumer about itself. @param {string} group @param {string} client @param {AbortSignal} signal @returns {Promise<RunningClient>} */
export const running = (group, client, signal) =>
  ask(`groups/${part(group)}/clients/${part(client)}`, {signal: AbortSignal.any([signal, AbortSignal.timeout(WAIT_LIMIT_MS)])});

/** Closes the connection of a consumer. @param {string} group @param {string} client */
export const disconnect = (group, client) => change('DELETE', `groups/${part(group)}/clients/${part(client)}`);

/** Has a consumer consume a message now. @param {string} group @param {string} client @param {string} id
 * @returns {Promise<ConsumeResult>} */
export const consume = (group, client, id) => change('POST', `groups/${part(group)}/clients/${part(client)}/consume`, {id});

/** Tells which queues are consumed in order; brokers elsewhere do not say. @param {Overview | null} overview @returns {Promise<QueueLock[]>} */
export const locks = (overview) => (overview?.server.cluster ? Promise.resolve([]) : read('locks'));

/** @param {{topic?: string, group?: string}} subject @returns {Promise<import('./api-types.js').TrafficHistory>} */
export const history = (subject) => read(`history?${query(subject)}`);

/** @returns {Promise<Replication>} */
export const replication = () => read('replication');

/** Who is connected. @returns {Promise<ConnectedClient[]>} */
export const clients = () => read('clients');

/** Holds replication back or lets it go, stops and starts brokers. @param {ReplicationRequest} wish @returns {Promise<Replication>} */
export const steer = (wish) => change('POST', 'replication', wish);

/** Says where a group is to go on. @param {string} name @param {ResetOffsetsRequest} wish @returns {Promise<MovedOffsets>} */
export const moveOffsets = (name, wish) => change('POST', `groups/${part(name)}/offsets`, wish);

/** @param {string} key a key or an id @returns {Promise<Timeline[]>} */
export const timeline = (key) => read(`timeline?${query({key})}`);

/** @returns {Promise<Findings>} the worst first */
export const doctor = () => read('doctor');

/** Tells where the open dead letters of a group came from. @param {string} group @returns {Promise<DeadLetterOrigins>} */
export const letters = (group) => read(`dead-letters/${part(group)}`);

/** Resends dead letters of a group. @param {string} group @param {import('./api-types.js').ResendRequest} request @returns {Promise<Resent>} */
export const resend = (group, request) => change('POST', `dead-letters/${part(group)}/resend`, request);

/** Sets the open dead letters of a group aside. @param {string} group */
export const purge = (group) => change('POST', `dead-letters/${part(group)}/purge`, {});

/** @typedef {{topic?: string, after?: string, max?: string}} Part */

/** @param {Part} part @returns {Promise<HalfMessagePage>} */
export const transactions = (part) => read(`transactions?${query(part)}`);

/** @param {HalfMessage} half @param {'commit' | 'rollback' | 'ask'} decision */
export const decide = ({id, topic}, decision) => change('POST', `transactions/${part(id)}`, {topic, decision});

/** @param {Part} part @returns {Promise<DelayedMessagePage>} */
export const delayed = (part) => read(`delayed?${query(part)}`);

/** Ends the wait of a delayed message or a retry. @param {DelayedMessage} message @param {'deliver' | 'cancel'} end */
export const endWait = ({id, topic, group}, end) => change('POST', `delayed/${part(id)}`, {topic, group, end});

/** Moves the clock, or changes how fast it runs. @param {ClockRequest} wish @returns {Promise<Clock>} */
export const moveClock = (wish) => change('POST', 'clock', wish);

/** @returns {Promise<import('./api-types.js').LessonList>} */
export const lessons = () => read('lessons');

/** Starts, navigates or stops a lesson. @param {import('./api-types.js').LessonControl} control */
export const controlLesson = (control) => change('POST', 'lesson/control', control);

/** @returns {Promise<FaultList>} */
export const faults = () => read('faults');

/** @param {object} fault */
export const orderFault = (fault) => change('POST', 'faults', fault);

/** @param {string} name */
export const removeFault = (name) => change('DELETE', `faults/${part(name)}`);

/** Calls `tell` with each request that clients make, and with each answer, until `signal` ends it.
 * @param {(line: RecordedRequest | RecordedAnswer | LostLines) => void} tell @param {AbortSignal} signal */
export async function requests(tell, signal) {
  await eachLine(await request('/api/v1/requests', {signal}), (line) => line && tell(JSON.parse(line)));
}
