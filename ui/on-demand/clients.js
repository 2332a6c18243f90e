// The connected clients, and a live log of their requests.

import {useEffect, useRef, useState} from 'preact/hooks';
import * as api from '../api.js';
import {NothingYet} from '../connect.js';
import {ago, clientKind, clock, count} from '../format.js';
import {useFresh} from '../live.js';
import {html, Narrow, Nothing, Panel, save, useAction} from '../parts.js';
import {to} from '../route.js';
import {NewRows, useSteady} from '../steady.js';
import {say} from '../words.js';

/** @import {LostLines, RecordedAnswer, RecordedRequest} from '../api-types.js' */
/** @typedef {RecordedRequest & Partial<LostLines> & {answer?: RecordedAnswer, row: number}} Frame a request or a gap; `row` identifies it */
/** @typedef {import('../live.js').Live} Live */

/** Requests that are shown at a time. */
const FRAMES_MAX = 200;

/** Sends name their fields by one letter each. @type {Record<string, string>} */
const LETTERS = {
  a: 'producerGroup', b: 'topic', c: 'defaultTopic', d: 'defaultTopicQueueNums', e: 'queueId', f: 'sysFlag', g: 'bornTimestamp', h: 'flag',
  i: 'properties', j: 'reconsumeTimes', k: 'unitMode', l: 'maxReconsumeTimes', m: 'batch', n: 'brokerName',
};

/** The fields of a request with their full names, and with separators of properties that can be seen. @param {Frame} frame */
const header = ({fields}) => Object.entries(fields)
  .map(([name, value]) => `${(name.length === 1 && LETTERS[name]) || name}=${value.replaceAll('\x01', ':').replaceAll('\x02', ';')}`).join(' ');

/** @param {{live: Live}} props */
export function ClientsPage({live: {overview, now}}) {
  const {value, error} = useFresh(api.clients, overview, '', 'clients');
  const steady = useSteady(value ?? [], ({client_id, address}) => `${client_id} ${address}`);
  const links = (/** @type {string[]} */ groups) => groups.map((group, at) => html`${at > 0 && ', '}<a href=${to('groups', group)}>${group}</a>`);
  // A new client would also push the requests down, so the list holds still while either is in use.
  return html`<div class="clients" ...${steady.props}><${Panel} id="connected" title=${say`Clients`} tally=${value && count(value.length)}>${!value ? html`<${Nothing} error=${error} />`
    : steady.rows.length === 0 ? html`<${NothingYet} overview=${overview}>${say`No client is connected.`}<//>`
    : html`<${NewRows} count=${steady.added} onClick=${steady.release} /><table class="cards">
      <thead><tr><th scope="col">${say`Client`}</th><th scope="col">${say`Producer groups`}</th><th scope="col">${say`Consumer groups`}</th>
        <th scope="col" class="number wide">${say`Last heartbeat`}</th></tr></thead>
      <tbody>${steady.rows.map((client) => html`<tr key=${`${client.client_id} ${client.address}`} class=${steady.isGone(client) ? 'gone' : undefined}>
        <td>${client.client_id}<span class="under">${clientKind(client)}</span></td>
        <td data-label=${say`Producer groups`}>${client.produces.join(', ')}</td><td data-label=${say`Consumer groups`}>${links(client.consumes)}</td>
        <td class="number wide">${ago(client.last_heard_ms, now)}</td></tr>`)}</tbody></table>`}<//>
    <${Frames} now=${now} /></div>`;
}

/** The requests of clients, as they come. @param {{now: number}} props */
function Frames({now}) {
  const [isOn, setOn] = useState(false);
  const [part, setPart] = useState('');
  const [frames, setFrames] = useState(/** @type {Frame[]} */ ([]));
  const {problem, run} = useAction();
  const came = useRef(/** @type {Frame[]} */ ([]));
  const rows = useRef(0);
  useEffect(() => {
    if (!isOn) return undefined;
    const ending = new AbortController();
    const take = (/** @type {RecordedRequest | RecordedAnswer | LostLines} */ line) => {
      came.current = 'answers' in line
        ? came.current.map((frame) => (frame.number === line.answers && frame.client === line.client && !frame.answer ? {...frame, answer: line} : frame))
        : [/** @type {Frame} */ ({...line, row: rows.current++}), ...came.current].slice(0, FRAMES_MAX);
    };
    run(() => api.requests(take, ending.signal)
      .catch((cause) => { if (!ending.signal.aborted) throw cause; })).then(() => { if (!ending.signal.aborted) setOn(false); });
    // Together, or a busy server would keep the browser busy, too.
    const timer = setInterval(() => setFrames(came.current), 250);
    return () => {
      ending.abort();
      clearInterval(timer);
    };
  }, [isOn]);
  const has = (/** @type {Frame} */ frame) => JSON.stringify({...frame, row: undefined}).toLowerCase().includes(part.toLowerCase());
  const steady = useSteady(frames.filter((frame) => frame.request && has(frame)), ({row}) => `${row}`, part);
  const shown = steady.rows;
  return html`<${Panel} id="frames" title=${say`Requests`} tally=${shown.length || ''}
    tools=${html`<button type="button" class="plain" aria-pressed=${isOn} onClick=${() => setOn(!isOn)}>${isOn ? say`Pause` : say`Record`}</button>`}>
    <div class="filter"><${Narrow} atOnce label=${say`Filter`} value=${part} onText=${setPart} /></div>
    ${shown.length === 0 ? html`<${Nothing} error=${problem}>${isOn ? say`No requests yet.` : say`Press Record to see each client request with its header fields.`}<//>` : html`<div ...${steady.props}>
      <${NewRows} count=${steady.added} isAtLeast=${steady.added === FRAMES_MAX} onClick=${steady.release} /><table class="main listed cards">
      <thead><tr><th scope="col">${say`Time`}</th><th scope="col">${say`Request`}</th><th scope="col">${say`Response`}</th>
        <th scope="col" class="wide">${say`Client`}</th></tr></thead>
      <tbody>${shown.map((frame) => html`<tr key=${frame.row}><td class="when">${clock(frame.at_ms, now)}</td>
        <td>${frame.request}<span class="under"><code>${header(frame)}</code></span></td>
        <td class="when" title=${frame.answer?.remark}>${frame.answer && html`${frame.answer.code}<span class="under">${say`${frame.answer.took_ms.toFixed(1)} ms`}</span>`}</td>
        <td class="when wide">${frame.client}</td></tr>`)}</tbody></table>
      <button type="button" class="more" onClick=${() => save('requests.jsonl', shown.map(({row: _, ...frame}) => frame).reverse())}>${say`Export JSON Lines`}</button></div>`}<//>`;
}
