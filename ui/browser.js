// The messages of a topic or of all: searched by the server, page by page, as far as one cares to go.

import {useEffect, useMemo, useState} from 'preact/hooks';
import * as api from './api.js';
import {NothingYet} from './connect.js';
import {bytes, clock, count, queueName} from './format.js';
import {Lanes} from './lanes.js';
import {useFresh} from './live.js';
import {Badge, Folded, html, Nothing, Panel, Problem, save, useAction} from './parts.js';
import {to} from './route.js';
import {State, Steps} from './timeline.js';
import {backward, forward, useScrolling} from './trail.js';
import {say} from './words.js';

/** @import {Message, Overview} from './api-types.js' */
/** @typedef {import('./trail.js').Page} Page */
/** @typedef {import('./trail.js').Trail} Trail */

/** Characters of a body in a list. */
const PREVIEW = 200;
/** Messages of one request: for the list, and for a file. */
const [PAGE, FILE_PAGE] = [50, 1000];
/** Most messages of a file, which is made in the browser's memory. */
const FILE_MAX = 100_000;
/** How the fields of the search are called in its address, and in the API. */
const FIELDS = {tag: 'tag', key: 'key', body: 'body_contains', json: 'json', sql: 'sql', from: 'from', until: 'until'};

/** What an address searches for, as the API wants it. @param {URLSearchParams} query @returns {Record<string, string>} */
export const conditions = (query) => Object.fromEntries(Object.entries(FIELDS).map(([name, field]) => [field, query.get(name)]).filter(([, value]) => value));

/**
 * The newest messages come by themselves; what is looked for stands in the address.
 * @param {{topic: string, query: URLSearchParams, page: (wish: Record<string, string>) => string, overview: Overview | null,
 *   now: number, tools?: any}} props `topic` is empty for all; `page` makes the link to this page with other wishes
 */
export function Browser({topic, query, page, overview, now, tools}) {
  const wish = conditions(query);
  const isAhead = query.get('order') === 'oldest';
  const areLanes = topic !== '' && query.get('view') === 'lanes';
  const wanted = JSON.stringify([topic, wish, isAhead]);
  /** @returns {Promise<Page>} */
  const read = async (from = '', max = PAGE) => {
    const found = await api.messages(topic, {...wish, newest: `${!isAhead}`, max: `${max}`, [isAhead ? 'since' : 'before']: from}, overview);
    return isAhead ? {from, messages: found.messages, next: found.newer} : {from, messages: found.messages.toReversed(), next: found.older};
  };
  const [further, setFurther] = useState(/** @type {Trail & {wanted: string} | null} */ (null));
  useEffect(() => setFurther(null), [wanted]);
  // Who looks further is not disturbed by what comes.
  const held = further?.wanted === wanted ? further : null;
  const {value, error} = useFresh(read, held ? null : overview, wanted);
  const trail = held ?? {pages: value ? [value] : [], passed: null};
  const messages = trail.pages.flatMap((one) => one.messages);
  const next = trail.pages.at(-1)?.next;
  const {busy, problem, run} = useAction();
  // Once asked for, further pages come as one scrolls.
  const {box, pin} = useScrolling(areLanes ? null : held);
  const go = (/** @type {boolean} */ isBack) => run(async () => {
    const moved = isBack ? await backward(trail, read) : forward(trail, await read(next ?? ''));
    pin();
    setFurther({...moved, wanted});
  });
  const step = (/** @type {boolean} */ isBack) => html`<button type="button" class=${`more ${isBack ? 'earlier' : 'later'}`} disabled=${busy}
    onClick=${() => go(isBack)}>${isAhead === isBack ? say`Look further back` : say`Later ones`}</button>`;
  const keep = (/** @type {string} */ ending) => run(async () => {
    const all = await read('', FILE_PAGE);
    while (all.next && all.messages.length < FILE_MAX) {
      const more = await read(all.next, FILE_PAGE);
      all.messages.push(...more.messages);
      all.next = more.next;
    }
    save(`${topic || 'messages'}.${ending}`, all.messages);
    if (all.next) throw new Error(say`The file has only the first ${count(all.messages.length)}.`);
  });
  const isOutside = !!overview?.server.cluster;
  const link = (/** @type {Record<string, string>} */ other) => page({...Object.fromEntries(query), ...other});
  const isUnused = value && !next && !error && Object.keys(wish).length === 0 && !topic.startsWith('%');
  return html`<${Panel} id="messages" title=${say`Messages`} tools=${tools}>
    <${Search} key=${wanted} query=${query} link=${link} isOutside=${isOutside} />
    <p class="views">${!isOutside && html`<a href=${link({order: isAhead ? '' : 'oldest'})}>${isAhead ? say`Newest first` : say`Oldest first`}</a>`}
      ${topic && html`<a href=${link({view: areLanes ? '' : 'lanes'})}>${areLanes ? say`As a list` : say`By queue`}</a>`}
      ${held && html`<button type="button" class="link" onClick=${() => setFurther(null)}>${say`Back to the first`}</button>`}
      ${messages.length > 0 && html`<button type="button" class="link" disabled=${busy} onClick=${() => keep('jsonl')}>${say`Export as JSON lines`}</button>
        <button type="button" class="link" disabled=${busy} onClick=${() => keep('csv')}>${say`Export as CSV`}</button>`}</p>
    <${Problem} problem=${problem} />
    <div ref=${box}>${trail.passed && step(true)}
    ${messages.length > 0 ? areLanes ? html`<${Lanes} messages=${isAhead ? messages.toReversed() : messages} topic=${topic} overview=${overview} now=${now} />`
        : html`<${List} messages=${messages} topic=${topic} now=${now} />`
      : isUnused ? html`<${NothingYet} overview=${overview} command=${`send '${topic || 'my-topic'}' hello`}>${say`None.`}<//>`
        : html`<${Nothing} error=${error}>${value && (next ? say`None among those looked at so far.` : say`None.`)}<//>`}
    ${next && step(false)}</div>
  <//>`;
}

/** @param {{query: URLSearchParams, link: (wish: Record<string, string>) => string, isOutside: boolean}} props */
function Search({query, link, isOutside}) {
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const inputs = [.../** @type {HTMLFormElement} */ (event.target).querySelectorAll('input')];
    location.hash = link(Object.fromEntries(inputs.map(({name, type, value}) => [name, value && type !== 'text' ? new Date(value).toISOString() : value.trim()])));
  };
  const field = (/** @type {string} */ name, /** @type {string} */ label, example = '') =>
    html`<label><span>${label}</span><input name=${name} placeholder=${example} defaultValue=${query.get(name) ?? ''} autocomplete="off" spellcheck=${false} /></label>`;
  const time = (/** @type {string} */ name, /** @type {string} */ label) =>
    html`<label class="moment"><span>${label}</span><input type="datetime-local" step="1" name=${name} defaultValue=${local(query.get(name) ?? '')} /></label>`;
  return html`<form class="filter full" onSubmit=${submit}>
    ${field('key', say`Key or id`)} ${field('tag', say`Tag`)} ${field('body', say`Text in the body`)}
    ${field('json', say`In a JSON body`, 'order.id=42')} ${field('sql', say`Properties, by SQL92`, 'price > 10')}
    ${!isOutside && time('from', say`Stored from`)} ${time('until', say`Stored before`)}
    <button type="submit" class="plain">${say`Look`}</button></form>`;
}

/** @param {{messages: Message[], topic: string, now: number}} props */
const List = ({messages, topic, now}) => html`<table class="main listed cards">
  <thead><tr><th scope="col">${say`Stored`}</th><th scope="col">${say`Message`}</th><th scope="col" class="wide">${say`State`}</th>
    <th scope="col" class="number wide">${say`Queue`}</th></tr></thead>
  <tbody>${messages.map((message) => html`<${Row} key=${message.offset_id} message=${message} topic=${topic} now=${now} />`)}</tbody></table>`;

/** Made once a minute, not with every page that comes. @param {{message: Message, topic: string, now: number}} props */
function Row({message, topic, now}) {
  return useMemo(() => html`<tr>
    <td class="when"><a href=${to('messages', message.id)}>${clock(message.stored_ms, now)}</a></td>
    <td class="preview">${message.topic !== topic && html`<a href=${to('topics', message.topic)}>${message.topic}</a> `}
      ${message.tag && html`<${Badge} tone="info" title=${say`Tag`}>${message.tag}<//>`}
      ${message.keys.map((key) => html`<${Badge} key=${key} title=${say`Key`}>${key}<//>`)}
      <code>${message.body_encoding === 'text' ? message.body.slice(0, PREVIEW) : say`${bytes(atob(message.body).length)} that are no text`}</code>
      ${topic.startsWith('%DLQ%') && html`<${Folded} label=${say`Why`}><${Attempts} id=${message.id} group=${topic.slice('%DLQ%'.length)} now=${now} /><//>`}</td>
    <td class="wide"><${State} state=${message.state} /></td>
    <td class="number wide">${say`${queueName(message)} at ${message.queue_offset}`}</td></tr>`, [message, Math.floor(now / 60_000)]);
}

/** Which member of a group has tried a message, and when. @param {{id: string, group: string, now: number}} props */
function Attempts({id, group, now}) {
  const {value, error} = useFresh(() => api.message(id), id);
  return value ? html`<${Steps} steps=${value.timeline.filter((step) => !step.group || step.group === group)} history=${value.history} now=${now} />` : html`<${Nothing} error=${error} />`;
}

/** A time as the field for it wants it. @param {string} time */
function local(time) {
  const at = new Date(time);
  return Number.isNaN(at.getTime()) ? '' : new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}
