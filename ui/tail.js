// The Live page: the events of all topics, groups, clients and transactions, as they happen.

import {useEffect, useState} from 'preact/hooks';
import {events, query} from './api.js';
import {NothingYet} from './connect.js';
import {bytes, clock} from './format.js';
import {openRow} from './message-table.js';
import {Badge, html, Narrow, Nothing, Panel, Problem} from './parts.js';
import {to} from './route.js';
import {NewRows, useSteady} from './steady.js';
import {about, named, TONES} from './timeline.js';
import {say} from './words.js';

/** @import {Happening} from './api-types.js' */
/** @typedef {Happening & {serial: number}} Line */

/** Events that are kept. */
const LINES_MAX = 200;
/** How often new ones are shown: a busy server would keep the browser busy, too. */
const SHOW_MS = 250;

/** @param {Happening} event */
const topicOf = (event) => event.meant_for ?? event.topic;

/** Returns the text of an event that the filter searches. @param {Line} line */
const textOf = (line) => [line.what, named(line.what), topicOf(line), line.group, line.client, line.id, line.preview?.keys, line.preview?.tag, line.preview?.body]
  .join('\n').toLowerCase();

/** @param {{topic: string, live: import('./live.js').Live}} props */
export function TailPage({topic, live: {overview, now}}) {
  const [filter, setFilter] = useState('');
  const [isPaused, setPaused] = useState(false);
  const [isConnected, setConnected] = useState(false);
  const [problem, setProblem] = useState('');
  const [hasGap, setGap] = useState(false);
  const [lines, setLines] = useState(/** @type {Line[]} */ ([]));
  useEffect(() => {
    /** @type {Line[]} */
    let received = [];
    let serial = 0;
    // The browser reconnects a broken stream by itself, after the last event that it has.
    const source = events(`events?${query({sample: 'true', preview: 'true', topic})}`);
    source.onopen = () => setConnected(true);
    source.onerror = (event) => {
      setConnected(false);
      setProblem(/** @type {MessageEvent} */ (event).data ?? '');
    };
    source.onmessage = ({data}) => { if (data) received = [{...JSON.parse(data), serial: serial += 1}, ...received.slice(0, LINES_MAX)]; };
    source.addEventListener('gap', () => setGap(true));
    const timer = setInterval(() => {
      const latest = received;
      received = [];
      if (latest.length > 0) setLines((before) => [...latest, ...before].slice(0, LINES_MAX));
    }, SHOW_MS);
    return () => {
      source.close();
      clearInterval(timer);
    };
  }, []);
  const matching = filter ? lines.filter((line) => textOf(line).includes(filter.toLowerCase())) : lines;
  const {rows, added, release, props} = useSteady(matching, (line) => `${line.serial}`, filter, isPaused);
  const state = !isConnected ? say`not connected` : isPaused ? say`paused` : say`listening`;
  return html`<${Panel} id="tail" title=${say`Live events`} tally=${html`${state}${hasGap && html` · <span>${say`some events were skipped`}</span>`}`}
    tools=${html`<button type="button" class=${`plain pause ${isPaused ? 'main-choice' : ''}`} onClick=${() => setPaused(!isPaused)}>${isPaused ? say`Resume` : say`Pause`}</button>`}>
    <div class="filter"><${Narrow} label=${say`Topic`} placeholder=${say`All topics`} value=${topic}
        onText=${(/** @type {string} */ other) => { location.hash = to('live', '', {topic: other}); }} />
      <${Narrow} atOnce label=${say`Filter events`} value=${filter} onText=${setFilter} /></div>
    <${Problem} problem=${problem} /><div class="rows" ...${props}><${NewRows} count=${added} isAtLeast=${added === matching.length && lines.length === LINES_MAX} onClick=${release} />
    ${rows.length === 0 && !topic && !filter ? html`<${NothingYet} overview=${overview} command="send my-topic hello">${say`No events yet.`}<//>`
      : rows.length === 0 ? html`<${Nothing}>${filter ? say`No events match.` : say`No events yet.`}<//>` : html`<table class="main listed lines cards">
      <thead><tr><th scope="col" class="at">${say`Time`}</th><th scope="col" class="event">${say`Event`}</th><th scope="col" class="topic">${say`Topic`}</th>
        <th scope="col" class="key">${say`Key`}</th><th scope="col" class="text">${say`Body`}</th><th scope="col" class="who-when">${say`Details`}</th></tr></thead>
      <tbody onClick=${openRow}>${rows.map((line) => html`<${Row} key=${line.serial} line=${line} now=${now} />`)}</tbody></table>`}</div><//>`;
}

/** @param {{line: Line, now: number}} props */
function Row({line, now}) {
  const {id, preview, what} = line;
  const topic = topicOf(line);
  return html`<tr><td class="at">${clock(line.at_ms, now)}</td>
    <td class="event"><${Badge} tone=${TONES[what] ?? ''}>${named(what)}<//></td>
    <td class="topic" title=${topic}>${topic && html`<a href=${to('topics', topic)}>${topic}</a>`}</td>
    <td class="key" title=${preview?.keys ?? id}>${id && html`<a class="opens" href=${to('messages', id)}>${preview?.keys || id}</a>`}</td>
    <td class="text">${preview?.tag && html`<${Badge} tone="info" title=${say`Tag`}>${preview.tag}<//> `}${preview && (preview.body === null
      ? html`<span class="quiet">${say`binary, ${bytes(preview.body_bytes)}`}</span>` : html`<code>${preview.body}</code>`)}</td>
    <td class="who-when">${about(line, now, false)}${(line.messages ?? 0) > 1 && html` · ${say`last of ${line.messages} messages`}`}</td></tr>`;
}
