// Who is connected, and what clients ask, as they ask it.

import {useEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {NothingYet} from './connect.js';
import {ago, clientKind, clock, count} from './format.js';
import {useFresh} from './live.js';
import {html, Narrow, Nothing, Panel, save, useAction} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {LostLines, RecordedAnswer, RecordedRequest} from './api-types.js' */
/** @typedef {RecordedRequest & Partial<LostLines> & {answer?: RecordedAnswer}} Frame a row: a request, or a gap */
/** @typedef {import('./live.js').Live} Live */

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
export const ClientsPage = ({live}) => html`<${Clients} live=${live} /><${Frames} now=${live.now} />`;

/** Everybody who is connected. @param {{live: Live}} props */
function Clients({live: {overview, now}}) {
  const {value, error} = useFresh(api.clients, overview, '', 'clients');
  const links = (/** @type {string[]} */ groups) => groups.map((group, at) => html`${at > 0 && ', '}<a href=${to('groups', group)}>${group}</a>`);
  return html`<${Panel} id="connected" title=${say`Clients`} tally=${value && count(value.length)}>${!value ? html`<${Nothing} error=${error} />` : value.length === 0
    ? html`<${NothingYet} overview=${overview}>${say`None is connected.`}<//>` : html`<table class="cards">
      <thead><tr><th scope="col">${say`Client`}</th><th scope="col">${say`Sends as`}</th><th scope="col">${say`Consumes as`}</th>
        <th scope="col" class="number wide">${say`Heard`}</th></tr></thead>
      <tbody>${value.map((client) => html`<tr key=${client.client_id + client.address}>
        <td>${client.client_id}<span class="under">${clientKind(client)}</span></td>
        <td data-label=${say`Sends as`}>${client.produces.join(', ')}</td><td data-label=${say`Consumes as`}>${links(client.consumes)}</td>
        <td class="number wide">${ago(client.last_heard_ms, now)}</td></tr>`)}</tbody></table>`}<//>`;
}

/** The requests of clients, as they come. @param {{now: number}} props */
function Frames({now}) {
  const [isOn, setOn] = useState(false);
  const [part, setPart] = useState('');
  const [frames, setFrames] = useState(/** @type {Frame[]} */ ([]));
  const {problem, run} = useAction();
  const came = useRef(/** @type {Frame[]} */ ([]));
  useEffect(() => {
    if (!isOn) return undefined;
    const ending = new AbortController();
    const take = (/** @type {RecordedRequest | RecordedAnswer | LostLines} */ line) => {
      came.current = 'answers' in line
        ? came.current.map((frame) => (frame.number === line.answers && frame.client === line.client && !frame.answer ? {...frame, answer: line} : frame))
        : [/** @type {Frame} */ (line), ...came.current].slice(0, FRAMES_MAX);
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
  const has = (/** @type {RecordedRequest} */ frame) => JSON.stringify(frame).toLowerCase().includes(part.toLowerCase());
  const shown = frames.filter((frame) => frame.request && has(frame));
  return html`<${Panel} id="frames" title=${say`What clients ask`} tally=${shown.length || ''}
    tools=${html`<button type="button" class="plain" aria-pressed=${isOn} onClick=${() => setOn(!isOn)}>${isOn ? say`Pause` : say`Listen`}</button>`}>
    <div class="filter"><${Narrow} atOnce label=${say`Only with`} value=${part} onText=${setPart} /></div>
    ${shown.length === 0 ? html`<${Nothing} error=${problem}>${isOn ? say`Nothing so far.` : say`Each request of a client, with its fields, from when you listen.`}<//>` : html`<table class="main listed cards">
      <thead><tr><th scope="col">${say`Time`}</th><th scope="col">${say`Request`}</th><th scope="col">${say`Answer`}</th>
        <th scope="col" class="wide">${say`Client`}</th></tr></thead>
      <tbody>${shown.map((frame, at) => html`<tr key=${shown.length - at}><td class="when">${clock(frame.at_ms, now)}</td>
        <td>${frame.request}<span class="under"><code>${header(frame)}</code></span></td>
        <td class="when" title=${frame.answer?.remark}>${frame.answer && html`${frame.answer.code}<span class="under">${say`${frame.answer.took_ms.toFixed(1)} ms`}</span>`}</td>
        <td class="when wide">${frame.client}</td></tr>`)}</tbody></table>
      <button type="button" class="more" onClick=${() => save('requests.jsonl', shown.toReversed())}>${say`Save these ${count(shown.length)}`}</button>`}<//>`;
}
