// Requests to the `rmq-lite run` around this process: one line of JSON each way, on a connection of its own.
import { connect } from 'node:net';

/** @import { Socket } from 'node:net' */

// Most characters of a test's name that `run` keeps.
const NAME_MAX = 1000;

/** A server of `run` that is this worker's alone until `release`, or until the process ends. */
export class Lease {
  /** @type {Lease | undefined} The lease whose addresses are in `process.env`. */
  static #exported;
  /** @type {[string, string | undefined][]} */
  #envBefore = [];
  #socket;

  /**
   * @param {Socket} socket
   * @param {Record<string, string>} env
   */
  constructor(socket, env) {
    this.env = env;
    // A test process that never releases the server can still exit.
    this.#socket = socket.unref();
  }

  /** Points `process.env` at this server until the release, unless an earlier lease has done so. */
  export() {
    if (Lease.#exported) return;
    Lease.#exported = this;
    this.#envBefore = Object.keys(this.env).map(name => [name, process.env[name]]);
    Object.assign(process.env, this.env);
  }

  /** Returns the server to `run`, and waits until it is free or stopped. */
  async release() {
    if (Lease.#exported === this) {
      Lease.#exported = undefined;
      for (const [name, value] of this.#envBefore) {
        if (value === undefined) delete process.env[name];
        else process.env[name] = value;
      }
    }
    if (this.#socket.destroyed) return;
    await new Promise(resolve => this.#socket.ref().end().once('close', resolve));
  }
}

/**
 * Leases a server. Resolves to nothing if the caller must start one itself.
 * @param {'join' | 'separate'} request
 * @returns {Promise<Lease | undefined>}
 */
export async function lease(request) {
  const answer = await ask({ request });
  if (answer?.server) return new Lease(answer.socket, answer.server.env);
  answer?.socket.destroy();
  return undefined;
}

/**
 * Reports a failed test, and resolves when its evidence is written.
 * @param {string} test
 * @param {string} web
 * @returns {Promise<void>}
 */
export async function reportFailed(test, web) {
  // JSON parsers refuse half a surrogate pair.
  const answer = await ask({ request: 'failed', test: test.slice(0, NAME_MAX).toWellFormed(), web });
  answer?.socket.destroy();
}

/**
 * @param {Record<string, string>} request
 * @returns {Promise<{ socket: Socket, server?: { env: Record<string, string> } } | undefined>}
 */
async function ask(request) {
  const [, host, port, token] = process.env.RMQ_LITE_RUN?.match(/^(.*):(\d+)\/(.+)$/) ?? [];
  if (!token) return undefined;
  const socket = connect(Number(port), host).setEncoding('utf8');
  socket.write(`${JSON.stringify({ token, ...request })}\n`);
  /** @type {string} */
  const line = await new Promise((resolve, reject) => {
    let text = '';
    socket.on('data', part => {
      text += part;
      if (text.endsWith('\n')) resolve(text);
    });
    socket.on('error', cause => {
      reject(new Error(`cannot reach \`rmq-lite run\` at ${host}:${port}; unset RMQ_LITE_RUN if it has exited`, { cause }));
    });
    socket.on('close', () => reject(new Error('rmq-lite run: the connection closed without a response')));
  });
  const { error, server } = JSON.parse(line);
  if (!error) return { socket, server };
  socket.destroy();
  throw new Error(`rmq-lite run: ${error}`);
}
