// Access control of a started server: its users go by environment, where other users of the machine cannot read them.
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

/** @import { Security } from './index.js' */

/**
 * Returns the variables for `rmq-lite start`. The token lets the library's own calls pass as a Super user.
 * @param {string[]} flags
 * @param {Security} security
 * @returns {Record<string, string>}
 */
export function serverVariables(flags, { users = {}, acl }) {
  /** @type {Record<string, string>} */
  const variables = {};
  const lines = Object.entries(users).map(([name, secret]) => {
    if (!name.includes(':') && !/[\r\n]/.test(name + secret)) return `${name}:pass:${secret}`;
    throw new TypeError("a user's name cannot contain a colon, and neither it nor the secret a line break");
  });
  if (lines.length > 0) variables.RMQ_LITE_USERS = lines.join('\n');
  if (acl) variables.RMQ_LITE_ACL = acl instanceof URL ? fileURLToPath(acl) : acl;
  if (lines.length > 0 || acl || flags.some(flag => /^--(user|acl)(=|$)/.test(flag))) {
    variables.RMQ_LITE_WEB_TOKEN = process.env.RMQ_LITE_WEB_TOKEN || randomBytes(16).toString('hex');
  }
  return variables;
}

/**
 * Adds what the server does not print to the variables for clients: the token, and the first user's secret from its file.
 * @param {{ env: Record<string, string>, data_dir: string }} ready
 * @param {string | undefined} token
 * @returns {Record<string, string>}
 */
export function clientVariables({ env, data_dir }, token) {
  const file = env.ROCKETMQ_ACCESS_KEY && join(data_dir, 'server.json');
  const all = file && existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')).env : env;
  return token ? { ...all, RMQ_LITE_WEB_TOKEN: token } : all;
}
