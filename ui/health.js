// How a consumer group's health and a lag look on every page. The server decides the health.

import {count} from './format.js';
import {Badge, html} from './parts.js';
import {say} from './words.js';

/** @import {GroupHealth as Health} from './api-types.js' */

/** A lag is amber from here on; the server calls a group lagging from the same number. */
const LAG_WARN = 100;
/** A lag is red from here on. */
const LAG_BAD = 1000;

/** The tone, label and explanation of each health. @type {Record<Health, [string, string, string]>} */
const HEALTH = {
  healthy: ['good', say`healthy`, say`Online and keeping up`],
  idle: ['', say`offline`, say`No consumer is online, and no messages are pending`],
  unknown: ['', say`unknown`, say`The broker cannot report this group's progress or consumers`],
  lagging: ['warn', say`lagging`, say`At least ${LAG_WARN} messages are pending`],
  retrying: ['warn', say`retrying`, say`Failed messages are being retried`],
  dead_letters: ['warn', say`dead letters`, say`The group has dead letters that were neither resent nor purged`],
  offline: ['warn', say`no consumer`, say`Messages are pending, but no consumer is online`],
  stalled: ['warn', say`stalled`, say`A queue with pending messages has not moved for 15 seconds`],
  blocked: ['bad', say`blocked`, say`A queue with pending messages has not moved for over a minute`],
  inconsistent: ['bad', say`inconsistent`, say`The consumers have different subscriptions or message models, so messages are lost`],
};

/** A group's health as a coloured dot and a word. @param {{group: {health: Health}}} props */
export function GroupHealth({group: {health}}) {
  const [tone, label, explanation] = HEALTH[health] ?? HEALTH.unknown;
  return html`<span class="health" title=${explanation}><${Badge} tone=${tone}><span class=${`dot ${tone}`}></span>${label}<//></span>`;
}

/** A number of messages, more prominent the larger it is. @param {{value: number | null, unknown?: string}} props `unknown` says why it may be null */
export function Lag({value, unknown = say`Unknown: the broker does not have this group's offsets`}) {
  if (value === null) return html`<span class="quiet" title=${unknown}>–</span>`;
  const tone = value >= LAG_BAD ? 'lag much' : value >= LAG_WARN ? 'lag some' : value === 0 ? 'quiet' : '';
  return html`<span class=${tone}>${count(value)}</span>`;
}
