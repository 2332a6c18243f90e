// What happens on the server, as it happens: messages of all topics, groups, clients and transactions.

import {useEffect, useState} from 'preact/hooks';
import {query} from './api.js';
import {NothingYet} from './connect.js';
import {clock} from './format.js';
import {Badge, html, Narrow, Nothing, Panel} from './parts.js';
import {to} from './route.js';
import {about, named, TONES} from './timeline.js';
import {say} from './words.js';

/** @import {Happening} from './api-types.js' */

/** Lines that are kept. */
const LINES_MAX = 200;
/** How often new ones are shown: a busy server would keep the browser busy, too. */
const SHOW_MS = 250;

/** @param {{topic: string, live: import('./live.js').Live}} props */
export function TailPage({topic: only, live: {overview, now}}) {
  const [part, setPart] = useState('');
  const [isOn, setOn] = useState(true);
  const [isOpen, setOpen] = useState(false);
  const [hasGap, setGap] = useState(false);
  const [lines, setLines] = useState(/** @type {Happening[]} */ ([]));
  useEffect(() => {
    if (!isOn) return undefined;
    /** @type {Happening[]} */
    let news = [];
    // A browser takes a broken stream up again by itself, behind the last event that it has.
    const source = new EventSource(`/api/v1/events?${query({sample: 'true', topic: only})}`);
    source.onopen = () => setOpen(true);
    source.onerror = () => setOpen(false);
    source.onmessage = ({data}) => { if (data) news.unshift(JSON.parse(data)); };
    source.addEventListener('gap', () => setGap(true));
    const timer = setInterval(() => {
      const come = news;
      news = [];
      if (come.length > 0) setLines((before) => [...come, ...before].slice(0, LINES_MAX));
    }, SHOW_MS);
    return () => {
      source.close();
      setOpen(false);
      clearInterval(timer);
    };
  }, [isOn]);
  const shown = lines.filter((line) => JSON.stringify(line).toLowerCase().includes(part.toLowerCase()));
  const topic = (/** @type {Happening} */ line) => line.meant_for ?? line.topic;
  return html`<${Panel} id="tail" title=${say`As it happens`} tally=${isOn && (isOpen ? say`listening` : say`not connected`)}
    tools=${html`<button type="button" class="plain" aria-pressed=${isOn} onClick=${() => setOn(!isOn)}>${isOn ? say`Pause` : say`Go on`}</button>`}>
    <div class="filter"><${Narrow} label=${say`Topic`} value=${only} onText=${(/** @type {string} */ topic) => { location.hash = to('live', '', {topic}); }} />
      <${Narrow} atOnce label=${say`Only with`} value=${part} onText=${setPart} /></div>
    ${hasGap && html`<p class="inside quiet">${say`More has happened than is shown here.`}</p>`}
    ${lines.length === 0 && !only ? html`<${NothingYet} overview=${overview} command="send my-topic hello">${say`Nothing so far.`}<//>`
      : shown.length === 0 ? html`<${Nothing}>${say`Nothing so far.`}<//>` : html`<table class="main listed cards">
      <thead><tr><th scope="col">${say`Time`}</th><th scope="col">${say`What`}</th><th scope="col">${say`Who and when`}</th><th scope="col">${say`Message`}</th></tr></thead>
      <tbody>${shown.map((line, at) => html`<tr key=${shown.length - at}><td class="when">${clock(line.at_ms, now)}</td>
        <td><${Badge} tone=${TONES[line.what] ?? ''}>${named(line.what)}<//></td><td>${about(line, now)}</td>
        <td>${topic(line) && html`<a href=${to('topics', topic(line))}>${topic(line)}</a> `}${line.id && html`<a href=${to('messages', line.id)}><code>${line.id}</code></a>`}</td></tr>`)}</tbody></table>`}<//>`;
}
