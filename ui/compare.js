// Two messages beside each other: only what is different.

import * as api from './api.js';
import {useFresh} from './live.js';
import {html, Narrow, Nothing, Panel} from './parts.js';
import {say} from './words.js';

/** @import {Message} from './api-types.js' */

/** Properties that no two messages have alike. */
const OWN = new Set(['UNIQ_KEY']);

/** What a message has, by name; of a body in JSON each value by its place. @param {Message} message @returns {Map<string, string>} */
function parts({topic, tag, keys, properties, body}) {
  const all = new Map([[say`Topic`, topic], [say`Tag`, tag ?? ''], [say`Keys`, keys.join(' ')]]);
  Object.entries(properties).filter(([name]) => !OWN.has(name)).forEach(([name, value]) => all.set(name, value));
  const walk = (/** @type {string} */ place, /** @type {any} */ value) => {
    if (value === null || typeof value !== 'object') all.set(place, JSON.stringify(value));
    else Object.entries(value).forEach(([name, part]) => walk(Array.isArray(value) ? `${place}[${name}]` : `${place}.${name}`, part));
  };
  try {
    walk('$', JSON.parse(body));
  } catch {
    body.split('\n').forEach((line, at) => all.set(say`Body, line ${at + 1}`, line));
  }
  return all;
}

/** @param {{message: Message, other: string, onOther: (id: string) => void}} props `other` is the ID of the message to compare with, or empty */
export function Compare({message, other, onOther}) {
  const {value, error} = useFresh(async () => (other ? api.message(other) : null), other, other);
  return html`<${Panel} id="compare" title=${say`Compare`}>
    <div class="filter"><${Narrow} label=${say`ID of the other message`} value=${other} onText=${onOther} /></div>
    ${other && (value ? html`<${Differences} one=${parts(message)} other=${parts(value)} />` : html`<${Nothing} error=${error} />`)}<//>`;
}

/** @param {{one: Map<string, string>, other: Map<string, string>}} props */
function Differences({one, other}) {
  const names = [...new Set([...one.keys(), ...other.keys()])].filter((name) => one.get(name) !== other.get(name));
  if (names.length === 0) return html`<${Nothing}>${say`No differences.`}<//>`;
  const cell = (/** @type {string | undefined} */ text) => html`<td>${text === undefined ? html`<span class="quiet">${say`missing`}</span>` : html`<code>${text}</code>`}</td>`;
  return html`<table><thead><tr><th scope="col">${say`Field`}</th><th scope="col">${say`This message`}</th><th scope="col">${say`Other message`}</th></tr></thead>
    <tbody>${names.map((name) => html`<tr key=${name}><th scope="row">${name}</th>${cell(one.get(name))}${cell(other.get(name))}</tr>`)}</tbody></table>`;
}
