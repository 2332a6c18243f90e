/** A duration: text such as "250ms", "5s" or "2h 30m", or a number of milliseconds. */
export type Span = string | number;
/** The state of a message in one consumer group. */
export type GroupState = 'pending' | 'in_flight' | 'consumed' | 'filtered' | 'skipped' | 'retrying' | 'dead' | 'unknown';
export type State = 'stored' | 'delivered' | 'retried' | 'rolled_back' | GroupState;

/** A running server. `/api/v1/openapi.json` below its `web` says more about every field. */
export class RmqLite implements AsyncDisposable {
  private constructor();
  /**
   * Returns the server of `rmq-lite run`, or starts one if this process does not run under it. While another worker has that
   * server, this one gets a copy with the same seed and faults. `process.env` has the copy's addresses until `close`.
   */
  static joinOrStart(): Promise<RmqLite>;
  /**
   * Starts a server on free ports that keeps nothing; `rmq-lite start --help` explains the flags. Without flags, under
   * `rmq-lite run` with `--seed`, `--fault`, `--keep-on-fail` or access control, it is a copy of the server of `run`.
   */
  static start(...flags: string[]): Promise<RmqLite>;
  /** Like `start`, with access control. The library's own calls count as those of a Super user. */
  static startSecured(security: Security, ...flags: string[]): Promise<RmqLite>;
  /** Uses a server that runs elsewhere, such as a service container, by its console's URL. `close` leaves it running. */
  static attach(web: string, options?: AttachOptions): RmqLite;
  /** Uses the server that `RMQ_LITE_WEB` names: that of `rmq-lite run`, or one that runs elsewhere. */
  static connect(): RmqLite;
  /** Ends the server and removes its data, if it was started here. A server of `run` is returned to it. */
  close(): Promise<void>;
  [Symbol.asyncDispose](): Promise<void>;
  /** Makes `rmq-lite run` keep the server's state as the evidence of a failed test. */
  reportFailure(test: string): Promise<void>;
  /** Calls `reportFailure` if the test has failed. Takes the context that `afterEach` of node:test or Vitest passes. */
  reportIfFailed(context: object): Promise<void>;

  /** Environment variables by which clients find the server. */
  readonly env: Record<string, string | undefined>;
  /** NameServer for clients of the remoting protocol, `host:port`. */
  readonly namesrv: string;
  /** Endpoint for 5.x clients, which speak gRPC, `host:port`. */
  readonly grpc: string;
  /** Console and HTTP interface, a URL. */
  readonly web: string;
  /** The server's `--web-token`, which it requires for changes from other machines; `RMQ_LITE_WEB_TOKEN` by default. */
  token: string | undefined;
  /** The name of a secured server's first user, for the clients under test. */
  accessKey: string | undefined;
  /** That user's secret. */
  secretKey: string | undefined;
  /** The server's time. */
  readonly clock: Clock;
  /** Failures on demand. */
  readonly faults: Faults;

  /** Waits until messages are there, or have got as far as `state` says with the consumer group. */
  awaitMessages(topic: string, wanted?: AwaitRequest): Promise<Messages>;
  /** Checks the messages of a topic: those that are there, and those that come until it is quiet. */
  expect(topic: string, expected?: ExpectRequest): Promise<Messages>;
  /** Waits until a consumer group, or every one, has finished all its messages; returns the groups. */
  idle(what?: IdleRequest): Promise<string[]>;
  /** Sends a message. An ArrayBuffer or a view of one is sent as its bytes; another object or an array becomes a JSON body. */
  send(topic: string, body: string | Uint8Array | object, more?: NewMessage): Promise<SentMessage>;
  /** Returns the server to its seed and its start-up faults; with `seed: false` it is empty. Clients stay connected. */
  reset(but?: { keep?: ('topics' | 'groups' | 'faults' | 'clock')[]; seed?: boolean }): Promise<void>;
  /** Keeps the state of the whole server under a name. */
  snapshot(name: string): Promise<void>;
  /** Brings the state of a snapshot back; connected clients go on. */
  restore(name: string): Promise<void>;
  /** Replaces the server's data with a seed: a file's path or URL, its YAML or JSON text, or the same as an array or object. */
  seed(lines: string | URL | Uint8Array | object): Promise<void>;
  /** Returns topics, groups, messages and progress, a JSON object a line. */
  export(): Promise<string>;
  /** Returns what looks wrong with clients, topics and groups, each with its remedy. */
  doctor(): Promise<Finding[]>;
  /**
   * Creates or replaces a Normal user with the actions in `allow`, such as `{ 'Topic:orders': ['Pub'] }`. The user survives
   * `reset`, unless the seed has users.
   */
  createUser(name: string, secret: string, allow?: Record<string, Action[]>): Promise<void>;
  /** Makes any call of the HTTP interface, such as `request('GET', '/topics')`; text and bytes are sent as they are. */
  request(method: string, path: string, body?: unknown): Promise<any>;
}

export type Action = 'Pub' | 'Sub' | 'Create' | 'Update' | 'Delete' | 'Get' | 'List' | 'All';

export interface Security {
  /** Secrets by user name. The first user is a Super user, unless the ACL file defines it. */
  users?: Record<string, string>;
  /** An ACL file, as for `--acl`. */
  acl?: string | URL;
}

export interface AttachOptions {
  /** The NameServer, `host:port`. */
  namesrv?: string;
  /** The gRPC endpoint, `host:port`. */
  grpc?: string;
  /** The server's `--web-token`; `RMQ_LITE_WEB_TOKEN` by default. */
  token?: string;
}

/** The server's time. What is due when it moves happens before the call returns. */
export interface Clock {
  /** Lets time pass. */
  advance(span: Span, options?: AdvanceOptions): Promise<ClockState>;
  /** Lets time pass until the next delayed message, retry or transaction check is due. */
  advanceToNext(what?: 'delayed' | 'retry' | 'check' | 'any', options?: AdvanceOptions): Promise<ClockState>;
  /** Lets time pass until the clock shows this, such as "2027-01-01T00:00:00Z". */
  to(time: string | Date, options?: AdvanceOptions): Promise<ClockState>;
  /** Stops the clock, or lets it go on. */
  freeze(frozen?: boolean): Promise<ClockState>;
  /** Sets the clock back to the machine's time. Messages stay. */
  reset(): Promise<ClockState>;
}

export interface AdvanceOptions {
  /** With `false` the clock does not wait for clients to respond on the way. */
  wait?: boolean;
}

/** Rules by which the server fails on purpose. */
export interface Faults {
  /** Adds a rule: what happens `then`, `at` which requests, and `when` among those. */
  add(name: string, rule: Rule): Promise<Fault>;
  /** Removes a rule, or all of them. */
  remove(name?: string): Promise<void>;
  /** Returns the rules, each with its hits. */
  list(): Promise<Fault[]>;
}

/** Which messages of a topic are meant: those for which all of this holds. */
export interface Wanted {
  tag?: string;
  /** One of its keys, or its id. */
  key?: string | number;
  property?: Record<string, string | number | boolean>;
  body_contains?: string | number;
  /** The cursor of earlier messages: only newer ones. */
  since?: string;
  /** In real time; 5 s by default, and 4 s under Vitest and Jest. */
  timeout?: Span;
}

export interface AwaitRequest extends Wanted {
  /** Whose `state` counts; any group's unless told. */
  group?: string;
  /** "stored" unless told. */
  state?: State;
  /** 1 unless told. */
  count?: number;
}

export interface ExpectRequest extends Wanted {
  count?: number;
  min?: number;
  max?: number;
  none?: boolean;
  /**
   * Messages with the same "key", "sharding_key" or "property:NAME" are in one queue, and ascend by "queue_offset" or by
   * "property:NAME" of a number.
   */
  order?: { by: string; ascending_by?: string };
  unique?: 'key' | 'body';
  /** For how long no further message may come; 200 ms unless told. */
  settle?: Span;
}

export interface IdleRequest {
  group?: string;
  /** Only groups that read it. */
  topic?: string;
  /** "wait" unless told. */
  retries?: 'wait' | 'ignore';
  /** "ignore" unless told. */
  delayed?: 'wait' | 'ignore';
  timeout?: Span;
}

export interface NewMessage {
  tag?: string;
  key?: string | number;
  keys?: string | number | (string | number)[];
  properties?: Record<string, string | number | boolean>;
  queue_id?: number;
  delay?: Span;
  deliver_at?: string | Date;
  /** Messages with the same one are in one queue. */
  sharding_key?: string;
  transaction?: 'commit' | 'rollback' | 'pending';
}

export interface SentMessage {
  id: string;
  topic: string;
  queue_offset: number;
}

export interface Message extends SentMessage {
  offset_id: string;
  queue_id: number;
  born_ms: number;
  stored_ms: number;
  tag: string | null;
  keys: string[];
  properties: Record<string, string>;
  body: string;
  body_encoding: 'text' | 'base64';
  reconsume_times: number;
  /** In the requested group, or else the worst in any group. */
  state: State;
  /** The worst first. */
  groups: { group: string; state: GroupState }[];
  body_truncated?: boolean;
}

/** Messages that were found. */
export interface Messages extends Array<Message> {
  /** How many there are by now, which may be more than asked for. */
  readonly matched: number;
  /** With this as `since` a later call looks only at newer messages. */
  readonly cursor: string;
  /** Whether messages are left out because the response reached its size limit. */
  readonly truncated: boolean;
}

/** What the clock shows, and what happened on the way there. */
export interface ClockState {
  now_ms: number;
  /** How far it was moved. */
  skew_ms: number;
  stops?: number;
  deliveries?: number;
  checks?: number;
  /** What consumers have not finished. */
  unanswered?: { group: string; topic: string; messages: number }[];
  /** After a reset: the messages that keep their due time. */
  scheduled?: { delayed: number; half_messages: number; unacknowledged: number };
}

export interface Rule {
  /** `request` is a name such as "SEND_MESSAGE". */
  at?: { request?: string; topic?: string; group?: string; client_id?: string; queue_id?: number };
  when?: { nth?: number; every?: number; times?: number; probability?: number; seed?: number };
  then:
    | { code: string; remark?: string }
    | { delay: Span }
    | { close: 'before' | 'after' }
    | { no_answer: true }
    | { duplicate: number }
    | { lose: true }
    | { disk_full: true }
    | { rebalance: true }
    | { cut_replication: true };
}

export interface Fault extends Rule {
  name: string;
  hits: number;
}

export interface Finding {
  id: string;
  severity: 'error' | 'warning' | 'note';
  subject: string;
  detail: string;
  remedy: string;
  docs: string;
  evidence: Record<string, unknown>;
}
