// Messages as they stand in their queues: a lane for each, coloured by what is to keep them in order.

import * as api from './api.js';
import {heldBy, queueName, span} from './format.js';
import {useFresh} from './live.js';
import {html} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {Message, Overview} from './api-types.js' */

/** Characters of a message that stand in its lane. */
const LABEL = 24;

/** What a message is ordered by: its sharding key or message group, else its first key. @param {Message} message */
const orderedBy = ({properties, keys}) => properties.__SHARDINGKEY ?? keys[0] ?? '';

/** A colour for each text, the same everywhere; names that hardly differ get colours that do. @param {string} text */
export const hue = (text) => ([...text].reduce((sum, letter) => (sum * 31 + (letter.codePointAt(0) ?? 0)) % 9973, 7) * 137) % 360;

/** The locks on the queues of a topic, each with the message that its group has to finish first. @param {string} topic @param {Overview | null} overview */
async function locksOf(topic, overview) {
  const locks = (await api.locks(overview)).filter((lock) => lock.topic === topic);
  const groups = await Promise.all([...new Set(locks.map((lock) => lock.group))].map(api.group));
  return locks.map((lock) => ({...lock, waiting: groups.find(({name}) => name === lock.group)?.queues
    .find((queue) => queue.topic === topic && queue.queue_id === lock.queue_id)?.waiting}));
}

/** @param {{messages: Message[], topic: string, overview: Overview | null, now: number}} props the newest message first */
export function Lanes({messages, topic, overview, now}) {
  const locks = useFresh(() => locksOf(topic, overview), overview, topic, 'clients');
  /** @type {Map<string, Message[]>} */
  const lanes = new Map();
  /** @type {Map<string, Set<string>>} */
  const places = new Map();
  for (const message of messages.toReversed()) {
    const queue = queueName(message);
    lanes.set(queue, [...(lanes.get(queue) ?? []), message]);
    const by = orderedBy(message);
    if (by) places.set(by, (places.get(by) ?? new Set()).add(queue));
  }
  const spread = [...places].filter(([, queues]) => queues.size > 1);
  return html`<div class="inside">
    ${spread.length > 0 && html`<p class="banner warn" role="status">${spread.length === 1
      ? say`Key "${spread[0][0]}" is in ${spread[0][1].size} queues, so its messages are not ordered.`
      : say`Key "${spread[0][0]}" and ${spread.length - 1} more are each in several queues, so their messages are not ordered.`}</p>`}
    ${spread.length > 1 && html`<ul>${spread.map(([key, queues]) => html`<li key=${key}>${say`${key}: queues ${[...queues].join(', ')}`}</li>`)}</ul>`}
    ${[...lanes].toSorted(([one], [other]) => one.localeCompare(other, undefined, {numeric: true})).map(([queue, lane]) => {
      const held = (locks.value ?? []).filter((lock) => lock.queue_id === lane[0].queue_id);
      return html`<div class="lane" key=${queue}><h3>${say`Queue ${queue}`}</h3>
        ${held.map(({waiting, ...lock}) => html`<p key=${lock.group} class="under"><a href=${to('groups', lock.group)}>${lock.group}</a>${
          ' · '}${heldBy(lock, now)}${
          waiting && html` · <a href=${to('messages', waiting.id)}>${say`next message pending for ${span(now - waiting.stored_ms)}`}</a>`}</p>`)}
        <ol>${lane.map((message) => html`<li key=${message.offset_id}><a class=${`chip ${message.state}`} style=${{'--hue': hue(orderedBy(message))}}
          href=${to('messages', message.id)}>${(orderedBy(message) || message.body || message.id).slice(0, LABEL)}${
            message.tag && html` <span>${message.tag}</span>`}</a></li>`)}</ol></div>`;
    })}</div>`;
}
