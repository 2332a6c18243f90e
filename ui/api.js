// The part of /api/v1 that this page uses. Shapes as in /api/v1/openapi.json.

import {say, sayCoded} from './words.js';

/** @typedef {{version: string, now_ms: number, skew_ms: number, scale: number, namesrv: string | null,
 *   cluster?: string}} ServerState `cluster`: the NameServers of a cluster elsewhere, of which less is known */
/** @typedef {{path: string, log_bytes: number, flush_behind_bytes: number, dispatch_behind_bytes: number,
 *   disk_total_bytes: number, disk_free_bytes: number, oldest_message_ms: number | null}} StoreState */
/** @typedef {{cluster: string, name: string, id: number, address: string, started_ms: number,
 *   accepts_messages: boolean, refusal: string | null, producers: number, consumers: number, held_pulls: number,
 *   messages_in: number, messages_out: number, bytes_in: number, bytes_out: number, store: StoreState}} BrokerState */
/** @typedef {{cluster: string, name: string, id: number | null, address: string, silent_ms: number}} RegisteredBroker */
/** @typedef {'normal' | 'retry' | 'dead_letter' | 'system'} TopicKind */
/** @typedef {{name: string, kind: TopicKind, message_type: string, order: boolean,
 *   readable: boolean, writable: boolean, read_queues: number, write_queues: number, messages: number,
 *   messages_in: number}} Topic */
/** @typedef {{broker_name?: string, queue_id: number, min_offset: number, max_offset: number, messages: number,
 *   last_stored_ms: number | null}} Queue */
/** @typedef {{group: string, online: boolean, lag: number | null}} Reader */
/** @typedef {Topic & {provisional: boolean, messages_out?: number, queues: Queue[], groups: Reader[]}} TopicDetail */
/** @typedef {{queues?: number, message_type?: string, readable?: boolean, writable?: boolean}} TopicWish */
/** @typedef {{topic: string, kind: TopicKind, subscription: string | null, lag: number | null}} GroupTopic */
/** @typedef {{name: string, system: boolean, online: boolean, members: number, consume_type: string | null,
 *   message_model: string | null, lag: number | null, outstanding: number | null, in_flight: number, retrying: number,
 *   delayed: number, dead_letters: number, messages_out?: number, topics: GroupTopic[]}} Group */
/** @typedef {{client_id: string, address: string, language: string, version: string, last_heard_ms: number,
 *   protocol?: string, subscriptions?: string | null, pops?: boolean, last_read?: Record<string, number[]>}} Member */
/** @typedef {Member & {produces: string[], consumes: string[]}} ConnectedClient */
/** @typedef {{topic: string, broker_name?: string, queue_id: number, min_offset: number, max_offset: number, committed: number | null,
 *   lag: number | null, waiting?: {id: string, stored_ms: number} | null}} GroupQueue */
/** @typedef {Group & {clients: Member[], queues: GroupQueue[]}} GroupDetail */
/** @typedef {{topic: string, to?: string, queue_id?: number, offsets?: Record<string, number>, dry_run?: boolean}} OffsetsWish */
/** @typedef {{client_id: string, properties: Record<string, string>, threads: string | null,
 *   queues: {topic: string, queue_id: number, messages: number, locked: boolean}[]}} RunningClient */
/** @typedef {{group: string, topic: string, queue_id: number, client_id: string | null, expires_ms: number}} QueueLock */
/** @typedef {{running: boolean, role?: string, paused?: boolean, in_sync?: number, wanted?: number,
 *   slaves?: {address: string, in_sync: boolean, lag_bytes: number, lag_ms: number}[]}} MasterSlot */
/** @typedef {{id: string, address: string, votes: boolean, role: string, committed_index: number | null, applied_index: number | null,
 *   lag_bytes: number | null, trouble: string | null}} RaftMember */
/** @typedef {{group: string, term: number, leader: string | null, elections: number, members: RaftMember[]}} RaftGroup */
/** @typedef {{raft?: RaftGroup, master: MasterSlot | null, slave: {running: boolean, connected?: boolean} | null}} Replication */
/** @typedef {{broker_name?: string, queue_id: number, before: number | null, after: number}} MovedOffset */
/** @typedef {{topic: string, group: string, messages: number, open: number, last_stored_ms: number | null}} DeadLetters */
/** @typedef {{topic: string | null, letters: number, groups: string[]}} Origin */
/** @typedef {{group: string, open: number, origins: Origin[]}} Letters */
/** @typedef {{group: string, resent: number, open: number, next?: string, problem?: string}} Resent */
/** @typedef {{at_ms: number, what: string, topic: string, queue_id: number, queue_offset: number, group: string | null,
 *   client: string | null, due_ms: number | null, times: number | null}} Step */
/** @typedef {Step & {id: string | null, meant_for: string | null, messages: number | null}} Happening */
/** @typedef {{id: string, topic: string, tag: string | null, keys: string | null, body: string | null, body_bytes: number,
 *   steps: Step[], state: string, groups: GroupState[], history: string, truncated: boolean}} Timeline */
/** @typedef {{group: string, state: string}} GroupState */
/** @typedef {{id: string, offset_id: string, topic: string, broker_name?: string, queue_id: number, queue_offset: number, born_ms: number,
 *   stored_ms: number, tag: string | null, keys: string[], properties: Record<string, string>, body: string,
 *   body_encoding: 'text' | 'base64', reconsume_times: number, state: string, groups?: GroupState[]}} Message */
/** @typedef {{messages: Message[], cursor: string, older: string | null, newer?: string | null}} Messages */
/** @typedef {{topic: string, body: string, body_encoding?: 'text' | 'base64', tag?: string, keys?: string[],
 *   properties?: Record<string, string>, delay?: string, sharding_key?: string, transaction?: string}} NewMessage */
/** @typedef {{id: string, topic: string, keys: string | null, stored_ms: number, due_ms: number}} Waiting */
/** @typedef {Waiting & {group: string, checks: number, parked: boolean}} Half */
/** @typedef {Waiting & {level: number | null, group: string | null, times: number, popped: boolean}} Delayed */
/** @typedef {{now_ms: number, skew_ms: number, scale: number, stops?: number, deliveries?: number, checks?: number}} Clock */
/** @typedef {{name: string, at: object, when: object, then: object, hits: number}} Fault */
/** @typedef {{answers: number, client: string, code?: string, remark?: string, took_ms: number}} Answered */
/** @typedef {{at_ms: number, client: string, request: string, number: number, fields: Record<string, string>, lost?: number,
 *   answer?: Answered}} Frame */
/** @typedef {{id: string, severity: 'error' | 'warning' | 'note', subject: string, detail: string, remedy: string}} Finding */
/** @typedef {{topics: number, groups: number, messages: number, outstanding: number, failed: number, groups_behind: number}} Totals */
/** @typedef {{server: ServerState, broker: BrokerState | null, brokers: RegisteredBroker[], totals: Totals}} Overview */
/** @template R @typedef {R & {rate: number | null}} Rated */
/** @template R @typedef {{rows: Rated<R>[], matching: number, total: number}} Page */
/** @typedef {{at_ms: number, what: 'made' | 'deleted' | 'members' | 'dead', name: string, count: number}} News */
/** @typedef {{what: ('figures' | 'clients' | 'findings')[], news: News[], pause_ms: number}} Changed */

/** How long an answer may take that waits for nothing. */
const LIMIT_MS = 15_000;
/** The same for one that waits for a client. */
const WAIT_LIMIT_MS = 25_000;

/** Where the token is kept that a server may want from other machines, until the window is closed. */
const TOKEN = 'token';

/** What the server answers instead of doing what it was asked for. */
class Refusal extends Error {
  /** @param {number} status @param {string} message fit for a person */
  constructor(status, message) {
    super(message);
    this.status = status;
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
  return (await request(path, how)).json();
}

/** Returns an answer that is no refusal. @param {string} path @param {RequestInit} how */
async function request(path, how) {
  // A browser words its own errors in English.
  const answer = await fetch(`/api/v1/${path}`, how).catch((cause) => { throw new DOMException(say`The server does not answer`, cause.name); });
  if (answer.ok) return answer;
  const problem = await answer.json().catch(() => ({}));
  throw new Refusal(answer.status, problem.detail ? sayCoded(problem) : say`the server answers ${answer.status}`);
}

/** @template T @param {string} path @returns {Promise<T>} */
const read = (path) => ask(path, {signal: AbortSignal.timeout(LIMIT_MS), cache: 'no-store'});

/** The name of the event that tells the page that something was changed from here. */
export const CHANGED = 'changed';

/** @template T @param {string} method @param {string} path @param {object} [wish] @returns {Promise<T>} */
async function change(method, path, wish) {
  const token = sessionStorage.getItem(TOKEN);
  const headers = {'Content-Type': 'application/json', ...token && {Authorization: `Bearer ${token}`}};
  try {
    const answer = await ask(path, {method, headers, body: wish && JSON.stringify(wish)});
    document.dispatchEvent(new Event(CHANGED));
    return answer;
  } catch (cause) {
    if (!(cause instanceof Refusal) || cause.status !== 401) throw cause;
    const said = prompt(cause.message);
    if (!said) throw cause;
    sessionStorage.setItem(TOKEN, said);
    return change(method, path, wish);
  }
}

/** @param {string} name */
const part = encodeURIComponent;

/** @param {Record<string, string | undefined>} wish */
export const query = (wish) => new URLSearchParams(Object.entries(wish).flatMap(([name, value]) => (value ? [[name, value]] : []))).toString();

/** @returns {Promise<Overview>} */
export const overview = () => read('overview?lists=false');

/** @param {Record<string, string>} wish @returns {Promise<Page<Topic>>} */
export const topics = (wish) => read(`topics?page=true&${query(wish)}`);

/** @param {Record<string, string>} wish @returns {Promise<Page<Group>>} */
export const groups = (wish) => read(`groups?page=true&${query(wish)}`);

/** @param {Record<string, string>} wish @returns {Promise<Page<DeadLetters>>} */
export const deadLetters = (wish) => read(`dead-letters?page=true&${query(wish)}`);

/** @param {string} name @returns {Promise<TopicDetail>} */
export const topic = (name) => read(`topics/${part(name)}`);

/** @param {string} name @param {TopicWish} wish @returns {Promise<TopicDetail>} */
export const putTopic = (name, wish) => change('PUT', `topics/${part(name)}`, wish);

/** @param {string} name @returns {Promise<{messages: number}>} */
export const deleteTopic = (name) => change('DELETE', `topics/${part(name)}`);

/** Deletes a topic's messages. @param {string} name @returns {Promise<{messages: number}>} */
export const emptyTopic = (name) => change('POST', `topics/${part(name)}/empty`, {});

/** A page of the messages of a topic or of all, the newest one last. @param {string} topic @param {Record<string, string>} wish
 * @param {Overview | null} overview a cluster elsewhere is asked topic by topic @returns {Promise<Messages>} */
export const messages = (topic, wish, overview) =>
  read(overview?.server.cluster ? `topics/${part(topic)}/messages?${query(wish)}` : `messages?${query({...wish, topic})}`);

/** @param {string} id @returns {Promise<Message & {timeline: Step[], history: string}>} */
export const message = (id) => read(`messages/${part(id)}`);

/** Where a message is to be had as it is in the log. @param {string} id */
export const record = (id) => `/api/v1/messages/${part(id)}/record`;

/** @param {NewMessage} message @returns {Promise<{messages: {id: string}[]}>} */
export const send = (message) => change('POST', 'messages', message);

/** @param {string} name @returns {Promise<GroupDetail>} */
export const group = (name) => read(`groups/${part(name)}`);

/** Makes a group that goes on where another one does. @param {string} name @param {string} copy */
export const cloneGroup = (name, copy) => change('POST', `groups/${part(name)}/clone`, {to: copy});

/** @param {string} name */
export const deleteGroup = (name) => change('DELETE', `groups/${part(name)}`);

/** Asks a consumer about itself. @param {string} group @param {string} client @returns {Promise<RunningClient>} */
export const running = (group, client) => ask(`groups/${part(group)}/clients/${part(client)}`, {signal: AbortSignal.timeout(WAIT_LIMIT_MS)});

/** Closes the connection of a consumer. @param {string} group @param {string} client */
export const disconnect = (group, client) => change('DELETE', `groups/${part(group)}/clients/${part(client)}`);

/** Has a consumer consume a message now. @param {string} group @param {string} client @param {string} id
 * @returns {Promise<{consumed: boolean, result: string | null, remark: string | null, took_ms: number}>} */
export const consume = (group, client, id) => change('POST', `groups/${part(group)}/clients/${part(client)}/consume`, {id});

/** Tells which queues are consumed in order; brokers elsewhere do not say. @param {Overview | null} overview @returns {Promise<QueueLock[]>} */
export const locks = (overview) => (overview?.server.cluster ? Promise.resolve([]) : read('locks'));

/** @returns {Promise<Replication>} */
export const replication = () => read('replication');

/** Who is connected. @returns {Promise<ConnectedClient[]>} */
export const clients = () => read('clients');

/** Holds replication back or lets it go, stops and starts brokers. @param {object} wish @returns {Promise<Replication>} */
export const steer = (wish) => change('POST', 'replication', wish);

/** Says where a group is to go on. @param {string} name @param {OffsetsWish} wish @returns {Promise<{queues: MovedOffset[]}>} */
export const moveOffsets = (name, wish) => change('POST', `groups/${part(name)}/offsets`, wish);

/** @param {string} key a key or an id @returns {Promise<Timeline[]>} */
export const timeline = (key) => read(`timeline?${query({key})}`);

/** @returns {Promise<{findings: Finding[]}>} the worst first */
export const doctor = () => read('doctor');

/** Tells where the open dead letters of a group came from. @param {string} group @returns {Promise<Letters>} */
export const letters = (group) => read(`dead-letters/${part(group)}`);

/** Sends the open dead letters of a group again, or only those like this, which stay open. @param {string} group
 * @param {boolean} alone to nobody else @param {Record<string, string>} [like] @param {number} [max] @returns {Promise<Resent>} */
export const resend = (group, alone, like, max) => change('POST', `dead-letters/${part(group)}/resend`, {only_to_group: alone, like, max});

/** Sets the open dead letters of a group aside. @param {string} group */
export const purge = (group) => change('POST', `dead-letters/${part(group)}/purge`, {});

/** @template T @typedef {{total: number, messages: T[], next: string | null}} Pending */
/** @typedef {{topic?: string, after?: string, max?: string}} Part */

/** @param {Part} part @returns {Promise<Pending<Half>>} */
export const transactions = (part) => read(`transactions?${query(part)}`);

/** @param {Half} half @param {'commit' | 'rollback' | 'ask'} decision */
export const decide = ({id, topic}, decision) => change('POST', `transactions/${part(id)}`, {topic, decision});

/** @param {Part} part @returns {Promise<Pending<Delayed>>} */
export const delayed = (part) => read(`delayed?${query(part)}`);

/** Ends the wait of a delayed message or a retry. @param {Delayed} message @param {'deliver' | 'cancel'} end */
export const endWait = ({id, topic, group}, end) => change('POST', `delayed/${part(id)}`, {topic, group, end});

/** Moves the clock, or changes how fast it runs. @param {object} wish @returns {Promise<Clock>} */
export const moveClock = (wish) => change('POST', 'clock', wish);

/** @returns {Promise<{faults: Fault[]}>} */
export const faults = () => read('faults');

/** @param {object} fault */
export const orderFault = (fault) => change('POST', 'faults', fault);

/** @param {string} name */
export const removeFault = (name) => change('DELETE', `faults/${part(name)}`);

/** Calls `tell` with each request that clients make, and with each answer, until `signal` ends it.
 * @param {(line: Frame | Answered) => void} tell @param {AbortSignal} signal */
export async function requests(tell, signal) {
  const answer = await request('requests', {signal});
  const reader = answer.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ''; reader;) {
    const {done, value} = await reader.read();
    if (done) return;
    const lines = (rest + value).split('\n');
    rest = lines.pop() ?? '';
    lines.filter(Boolean).forEach((line) => tell(JSON.parse(line)));
  }
}
