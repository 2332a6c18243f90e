// Numbers, sizes and times as people read them.

import {language, say} from './words.js';

/** @import {ConnectedClient, GroupMember, QueueLock} from './api-types.js' */

const whole = new Intl.NumberFormat(language);
const tenths = new Intl.NumberFormat(language, {maximumFractionDigits: 1});
const short = new Intl.NumberFormat(language, {notation: 'compact', maximumSignificantDigits: 3});

/** Stands for a figure that the brokers of a remote cluster do not report. */
const UNKNOWN = '–';

/** @param {number | null} number */
export const count = (number) => (number === null ? UNKNOWN : whole.format(number));

/** Short beyond a million; for places without room. @param {number | null} number */
export const brief = (number) => (number === null || Math.abs(number) < 1e6 ? count(number) : short.format(number));

/** @param {number} perSecond */
export const rate = (perSecond) => (perSecond < 10 ? tenths.format(perSecond) : brief(Math.round(perSecond)));

/** @param {number | null} number */
export function bytes(number) {
  if (number === null) return UNKNOWN;
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];
  let at = 0;
  while (number >= 1024 && at < units.length - 1) {
    number /= 1024;
    at += 1;
  }
  return `${number < 10 && at > 0 ? tenths.format(number) : whole.format(Math.round(number))} ${units[at]}`;
}

/** Names a queue, with its broker where several have the topic. @param {{broker_name?: string | null, queue_id: number}} queue */
export const queueName = ({broker_name, queue_id}) => (broker_name ? `${broker_name}:${queue_id}` : `${queue_id}`);

/** @param {number} ms a length of time */
export function span(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 60) return say`${seconds} s`;
  if (seconds < 3600) return say`${Math.floor(seconds / 60)} min`;
  if (seconds < 48 * 3600) return say`${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`;
  return say`${Math.floor(seconds / 86400)} days`;
}

/** A length of time to the millisecond while it is short. @param {number} ms */
export const delay = (ms) => (ms < 1000 ? say`${Math.max(0, ms)} ms` : ms < 10_000 ? say`${tenths.format(ms / 1000)} s` : span(ms));

/** @param {number | null} at @param {number} now both in milliseconds since 1970 */
export const ago = (at, now) => (at === null ? '–' : now - at < 1500 ? say`just now` : say`${span(now - at)} ago`);

const time = new Intl.DateTimeFormat(language, {hourCycle: 'h23', hour: '2-digit', minute: '2-digit', second: '2-digit', fractionalSecondDigits: 3});
const day = new Intl.DateTimeFormat(language, {month: 'short', day: 'numeric'});

/** The time of day to the millisecond, with the day if it is another one. @param {number} at @param {number} now both in milliseconds since 1970 */
export const clock = (at, now) => (day.format(at) === day.format(now) ? time.format(at) : `${day.format(at)}, ${time.format(at)}`);

/** What kind of client it is, and where. @param {GroupMember | ConnectedClient} client */
export const clientKind = ({language, version, protocol, address}) => [`${language.toLowerCase()} ${version.replace(/^V(\d+)_(\d+)_/, '$1.$2.')}`, protocol, address].filter(Boolean).join(', ');

/** Which client has locked a queue, and until when. @param {QueueLock} lock @param {number} now */
export const heldBy = ({client_id, expires_ms}, now) =>
  (client_id ? say`locked by ${client_id} until ${clock(expires_ms, now)}` : say`locked until ${clock(expires_ms, now)}`);
