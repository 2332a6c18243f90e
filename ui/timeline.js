// What happened to a message, step by step, with the time between the steps drawn to scale.

import {clock, count, delay, span} from './format.js';
import {Badge, html} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {GroupState, Step} from './api-types.js' */

/** How a step is coloured; the others are neither good nor bad. @type {Record<string, string>} */
export const TONES = {
  stored: 'info', resent: 'info', delivered: 'info', consumed: 'good', committed: 'good', delayed: 'warn', failed: 'warn', retry: 'warn',
  skipped: 'warn', 'rolled back': 'warn', 'given up': 'bad', dead: 'bad',
};

/** The server names port 0 for what it does on behalf of its HTTP API. @param {string | null} client */
const isByHand = (client) => !!client?.endsWith(':0');

/** What is not plain. @returns {Record<string, string>} */
const hints = () => ({
  'offset passed': say`The group committed an offset past this message. That alone does not mean the message was consumed`,
  filtered: say`The group's subscription filter excluded this message`,
  skipped: say`The group's offset was reset past this message, or the group started after it`,
  unknown: say`The server cannot tell whether the group consumed this message`,
});

/** The names of steps in the reader's language. @param {string} what */
export const named = (what) => ({
  sent: say`sent`, half: say`half message`, checked: say`transaction check`, committed: say`committed`, 'rolled back': say`rolled back`,
  'given up': say`discarded`, delayed: say`delayed`, stored: say`stored`, delivered: say`delivered`, filtered: say`filtered out`,
  consumed: say`consumed`, 'offset passed': say`offset committed`, failed: say`failed`, retry: say`retry`, skipped: say`skipped`, dead: say`dead letter`,
  'consumer joined': say`consumer joined`, 'consumer left': say`consumer left`, 'producer joined': say`producer joined`,
  'producer left': say`producer left`, stopping: say`broker stopping`, resent: say`resent`, 'delay canceled': say`delay canceled`,
}[what] ?? what);

/** The state of a message, for one group or for the worst. @param {{state: string}} props */
export function State({state}) {
  // The `state` of a message has older names for three of them.
  const name = {stored: 'pending', delivered: 'in_flight', retried: 'retrying'}[state] ?? state;
  const [text, tone] = {
    pending: [say`pending`, ''], in_flight: [say`in flight`, 'info'], consumed: [say`consumed`, 'good'], filtered: [say`filtered out`, ''],
    skipped: [say`skipped`, 'warn'], retrying: [say`retrying`, 'warn'], dead: [say`dead letter`, 'bad'], unknown: [say`unknown`, ''],
    rolled_back: [say`rolled back`, 'warn'],
  }[name] ?? [name, ''];
  return html`<${Badge} tone=${tone} title=${hints()[name]}>${text}<//>`;
}

/** @param {number} times */
export const checkedTimes = (times) => (times === 0 ? say`not checked yet` : times === 1 ? say`checked once` : say`checked ${count(times)} times`);

/** @param {number} times */
const failedTimes = (times) => (times === 1 ? say`failed once` : say`failed ${count(times)} times`);

/** One line for each group of a message: its state and, with `steps`, how it came to that. @param {{groups?: GroupState[], steps?: Step[], now?: number}} props */
export const GroupStates = ({groups = [], steps = [], now = 0}) => groups.length > 0 && html`<ul class="group-states">${groups.map(({group, state}) =>
  html`<li key=${group}><a href=${to('groups', group)}>${group}</a><span><${State} state=${state} /></span>
    <span class="quiet">${outcome(state, steps.filter((step) => step.group === group), now)}</span></li>`)}</ul>`;

/** Sums up the steps of one group. @param {string} state @param {Step[]} steps @param {number} now */
function outcome(state, steps, now) {
  const failures = Math.max(0, ...steps.map(({times}) => times ?? 0));
  const last = steps.at(-1);
  const due = steps.findLast(({due_ms}) => due_ms !== null)?.due_ms ?? 0;
  const when = state === 'retrying' && due > now ? say`next retry in ${span(due - now)}`
    : ['filtered', 'skipped', 'unknown'].includes(state) ? hints()[state] : last && clock(last.at_ms, now);
  return [failures > 0 && failedTimes(failures), when].filter(Boolean).join(' · ');
}

/** @param {{steps: Step[], history?: string, now: number}} props */
export function Steps({steps, history = '', now}) {
  const missing = {
    evicted: say`Older deliveries and commits were evicted from this timeline.`,
    not_recorded: say`Deliveries before a restart or restore, or on a remote cluster, are not recorded.`,
  }[history];
  // After a dead letter, a message is stored anew only by a resend.
  const firstDead = steps.findIndex(({what}) => what === 'dead');
  const kinds = steps.map(({what, times}, at) => (firstDead >= 0 && at > firstDead && (what === 'stored' || (what === 'retry' && times === 0)) ? 'resent' : what));
  return html`<${Scale} steps=${steps} /><${Sequence} steps=${steps} /><table class="steps cards"><thead class="offscreen"><tr><th scope="col">${say`Time`}</th>
      <th scope="col" class="wide">${say`Elapsed`}</th><th scope="col">${say`Event`}</th><th scope="col">${say`Details`}</th>
      <th scope="col" class="wide place">${say`Location`}</th></tr></thead>
    <tbody>${steps.map((step, at) => html`<tr key=${at}>
      <td class="number">${clock(step.at_ms, now)}</td>
      <td class="number wide quiet">${at > 0 && `+${delay(step.at_ms - steps[at - 1].at_ms)}`}</td>
      <td class="what"><${Badge} tone=${TONES[kinds[at]] ?? ''} title=${hints()[step.what]}>${named(kinds[at])}<//></td>
      <td>${about(step, now)}${['stored', 'retry', 'dead'].includes(step.what) && html` <span class="quiet stored-in">${position(step)}</span>`}</td>
      <td class="wide quiet place">${step.what === 'sent' ? '' : position(step)}</td>
    </tr>`)}</tbody>
  </table>${missing && html`<p class="states quiet">${missing}</p>`}`;
}

/** @param {Step} step */
const position = ({topic, queue_id, queue_offset}) => say`${topic}, queue ${queue_id}, offset ${queue_offset}`;

/** A line on which each step stands at its time. @param {{steps: Step[]}} props */
function Scale({steps}) {
  const [first, last] = [steps[0]?.at_ms ?? 0, steps[steps.length - 1]?.at_ms ?? 0];
  if (last <= first) return null;
  const x = (/** @type {Step} */ step) => `${1 + ((step.at_ms - first) / (last - first)) * 98}%`;
  return html`<svg class="scale" aria-hidden="true"><line x1="1%" x2="99%" y1="7" y2="7" />
    ${steps.map((step, at) => html`<circle key=${at} cx=${x(step)} cy="7" r="5" class=${TONES[step.what] ?? ''}><title>${named(step.what)}</title></circle>`)}
  </svg>`;
}

/** The arrows of each step between the places of [`Sequence`]. The broker does not see the local transaction: what became of it
 * follows from the decision. @returns {Record<string, [from: number, to: number, label?: string][]>} */
const arrows = () => ({
  half: [[1, 2], [1, 0, say`run`]], checked: [[2, 1]], committed: [[0, 1, say`succeeded`], [1, 2], [2, 3, say`recorded`]],
  'rolled back': [[0, 1, say`failed`], [1, 2], [2, 3, say`recorded`]], stored: [[2, 4]], delivered: [[4, 5]], consumed: [[5, 4]],
  'offset passed': [[5, 4]], failed: [[5, 4]], retry: [[4, 5]],
});

/** How a transaction goes to and fro; the table of steps says the same in words. @param {{steps: Step[]}} props */
function Sequence({steps}) {
  if (!steps.some(({what}) => what === 'half')) return null;
  const drawn = steps.flatMap(({what, client}) => (arrows()[what] ?? [])
    // A decision by hand says nothing about the local transaction.
    .filter(([from, to]) => (from > 0 && to > 0) || !isByHand(client))
    .map(([from, to, label = named(what)]) => ({what, from, to, label})));
  const places = [say`Local transaction`, say`Producer`, say`Half messages`, say`Op messages`, say`Topic`, say`Consumers`];
  return html`<div class="sequence" aria-hidden="true">
    ${places.map((place, at) => html`<b key=${place} style=${{gridColumn: `${2 * at + 1} / span 2`}}>${place}</b>
      <i style=${{gridColumn: `${2 * at + 2}`, gridRow: `2 / span ${drawn.length}`}}></i>`)}
    ${drawn.map(({what, from, to, label}, at) => html`<span key=${at} class=${`${to < from ? 'back' : ''} ${TONES[what] ?? ''}`}
      style=${{gridColumn: `${2 * Math.min(from, to) + 2} / ${2 * Math.max(from, to) + 2}`, gridRow: `${at + 2}`}}>${label}</span>`)}</div>`;
}

/** Who is concerned by a step, and when. @param {Step} step @param {number} now @param {boolean} countsDown false for an event, whose wait may have been ended since */
export function about({what, group, client, due_ms, times}, now, countsDown = true) {
  const tries = (/** @type {number} */ number) => (['checked', 'committed', 'rolled back'].includes(what)
    ? checkedTimes(number) : failedTimes(number));
  return [
    group && html`<b><a href=${to('groups', group)}>${group}</a></b>`,
    client && html`<span class="quiet">${isByHand(client) ? say`via the HTTP API` : what === 'sent' ? say`from ${client}` : client}</span>`,
    times !== null && times > 0 && tries(times),
    due_ms !== null && (due_ms > now && countsDown ? say`due ${clock(due_ms, now)}, in ${span(due_ms - now)}` : say`due ${clock(due_ms, now)}`),
  ].filter(Boolean).map((part, at) => [at > 0 && ' · ', part]);
}
