// The lite topics of a parent topic, page by page, with the lag and the subscribers of each group.

import {useState} from 'preact/hooks';
import * as api from '../api.js';
import {NothingYet} from '../connect.js';
import {ago, count} from '../format.js';
import {Lag} from '../health.js';
import {useFresh} from '../live.js';
import {html, Narrow, Nothing, Panel} from '../parts.js';
import {to} from '../route.js';
import {NewRows, useSteady} from '../steady.js';
import {say} from '../words.js';

/** @import {LiteReader, LiteTopic, LiteTopics, Overview} from '../api-types.js' */

const PAGE = 20;

/** @param {string} topic @param {Record<string, string>} parameters @returns {Promise<LiteTopics>} */
const read = (topic, parameters) => api.read(`topics/${encodeURIComponent(topic)}/lite-topics?${api.query(parameters)}`);

/** @param {{topic: string, overview: Overview | null, now: number}} props */
export function LiteTopicsPanel({topic, overview, now}) {
  const [{contains, after}, setPage] = useState({contains: '', after: ''});
  const scope = JSON.stringify([contains, after]);
  const {value, error} = useFresh(() => read(topic, {contains, after, max: `${PAGE}`}), overview, scope, 'clients');
  const steady = useSteady(value?.lite_topics ?? [], keyOf, value && scope);
  const turn = (/** @type {string} */ label, /** @type {string} */ cursor) =>
    html`<button type="button" class="more" onClick=${() => setPage({contains, after: cursor})}>${label}</button>`;
  const empty = value?.total === 0
    ? html`<${NothingYet} overview=${overview} command=${`send '${topic}' hello --lite-topic my-session`}>${say`No lite topics yet.`}<//>`
    : html`<${Nothing} error=${error}>${value && say`No lite topics match.`}<//>`;
  return html`<${Panel} id="lite-topics" title=${say`Lite topics`} tally=${value && count(contains ? value.matches : value.total)}>
    <div class="filter"><${Narrow} atOnce label=${say`Filter by name`} value=${contains}
      onText=${(/** @type {string} */ text) => setPage({contains: text, after: ''})} /></div>
    ${value?.partial && html`<p class="inside quiet">${say`Apache brokers report only the lite topics in which a group has an offset.`}</p>`}
    ${steady.rows.length === 0 ? empty : html`<div ...${steady.props}><${NewRows} count=${steady.added} onClick=${steady.release} /><table>
      <thead><tr><th scope="col">${say`Lite topic`}</th><th scope="col">${say`Groups and subscribers`}</th>
        <th scope="col" class="number" title=${say`The largest lag among the topic's consumer groups`}>${say`Lag`}</th>
        <th scope="col" class="number wide">${say`Messages`}</th><th scope="col" class="number wide">${say`Last message`}</th></tr></thead>
      <tbody>${steady.rows.map((row) => html`<tr key=${keyOf(row)} class=${steady.isGone(row) ? 'gone' : undefined}>
        <td><a href=${to('messages', '', {topic, lite: row.name})}>${row.name}</a>${row.broker_name && html`<span class="under">${row.broker_name}</span>`}</td>
        <td>${row.groups.length === 0 ? html`<span class="quiet">${say`no subscriber`}</span>` : row.groups.map(readerLine)}</td>
        <td class="number"><${Lag} value=${row.groups.length === 0 ? null : Math.max(...row.groups.map(({lag}) => lag))} unknown=${say`No consumer groups`} /></td>
        <td class="number wide">${count(row.max_offset - row.min_offset)}</td>
        <td class="number wide">${ago(row.last_stored_ms, now)}</td></tr>`)}</tbody></table></div>`}
    ${after && turn(say`First page`, '')}${value?.next && turn(say`Next page`, value.next)}<//>`;
}

const keyOf = (/** @type {LiteTopic} */ {name, broker_name}) => `${name} ${broker_name}`;

/** @param {LiteReader} reader */
function readerLine({group, lag, in_flight, subscribers}) {
  const facts = [lag > 0 && say`${count(lag)} pending`, in_flight && say`${count(in_flight)} in flight`, subscribers.join(', ') || say`no subscriber`];
  return html`<div key=${group}><a href=${to('groups', group)}>${group}</a> <span class="quiet">${facts.filter(Boolean).join(' · ')}</span></div>`;
}
