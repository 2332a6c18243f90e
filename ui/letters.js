// Dead letters: which groups have some, and the page of one group's letters, which can be sent again or set aside.

import {useEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {Browser, conditions} from './browser.js';
import {ago, count} from './format.js';
import {List} from './list.js';
import {useFresh} from './live.js';
import {Dialog, html, Nothing, Panel, Problem, Sure, useAction} from './parts.js';
import {to} from './route.js';
import {say, sayCoded} from './words.js';

/** @import {DeadLetterOrigins, DeadLetters} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** @param {{filter: import('./list.js').Filter, live: Live}} props */
export function DeadLetterQueues({filter, live: {overview, now}}) {
  /** @type {import('./list.js').Column<DeadLetters>[]} */
  const columns = [
    {label: say`Group`, sort: 'name', cell: (queue) => html`<a href=${to('letters', queue.group)}>${queue.group}</a>`},
    {label: say`Latest`, sort: 'last_stored_ms', wide: true,
      cell: (queue) => ago(queue.last_stored_ms, now)},
    {label: say`Messages`, sort: 'messages', wide: true,
      cell: (queue) => html`<span class="quiet">${count(queue.messages)}</span>`},
    {label: say`Open`, sort: 'open', title: say`Neither sent again nor set aside`,
      cell: (queue) => html`<span class=${queue.open ? 'lag much' : 'quiet'}>${count(queue.open)}</span>`},
  ];
  return html`<${List} id="dead" title=${say`Dead letters`} load=${api.deadLetters} name=${(/** @type {DeadLetters} */ queue) => queue.group} columns=${columns}
    sort="open" filter=${filter} overview=${overview} noMatch=${say`None matches.`}
    empty=${html`<${Nothing}>${say`None. No group has given up on a message.`}<//>`} />`;
}

/** Letters that are sent again with one request. */
const BATCH = 500;

/**
 * Sends letters again in batches, and tells after each how many have gone.
 * @param {string} group @param {boolean} alone @param {Record<string, string> | undefined} like
 * @param {number} most letters that fail again at once would otherwise never end @param {(sent: number) => void} tell
 */
async function resend(group, alone, like, most, tell) {
  for (let sent = 0; sent < most;) {
    const {resent, next, problem_text} = await api.resend(group, alone, like, Math.min(BATCH, most - sent));
    tell(sent += resent);
    if (problem_text) throw new Error(sayCoded(problem_text));
    if (like ? !next : resent === 0) return;
    if (next) like = {...like, after: next};
  }
}

/** The page of a group's dead letters. @param {{group: string, query: URLSearchParams, live: Live}} props */
export function LettersPage({group, query, live: {overview, now}}) {
  const [open, setOpen] = useState('');
  const [problem, setProblem] = useState('');
  const {value, error} = useFresh(() => api.deadLetters({name: group}), overview);
  const queue = value?.rows[0];
  if (!queue) return html`<${Panel} id="letters" title=${say`Dead letters of ${group}`}><${Nothing} error=${error}>${value && say`None. No group has given up on a message.`}<//><//>`;
  const like = conditions(query);
  // Letters cannot be chosen by their time.
  const canChoose = Boolean(queue.open) && !like.from && !like.until && Object.keys(like).length > 0 && !overview?.server.cluster;
  const letters = queue.open === 1 ? say`the open letter` : say`the ${count(queue.open)} open letters`;
  const end = (/** @type {string} */ why) => {
    setOpen('');
    setProblem(why);
  };
  return html`<div class="title"><h2>${say`Dead letters of ${html`<a href=${to('groups', group)}>${group}</a>`}`}</h2>
      <span class="tally">${say`${count(queue.open)} open of ${count(queue.messages)}`}</span>
      ${Boolean(queue.open) && html`<p class="choices"><button type="button" class="plain" onClick=${() => setOpen('again')}>${say`Send again`}</button>
        <button type="button" class="plain" onClick=${() => setOpen('aside')}>${say`Set aside`}</button>
        ${canChoose && html`<button type="button" class="plain" onClick=${() => setOpen('some')}>${say`Send those looked for`}</button>`}</p>`}</div>
    <${Problem} problem=${problem} />
    ${open === 'again' && html`<${SendAgain} group=${group} letters=${letters} open=${queue.open} onEnd=${end} />`}
    ${open === 'some' && html`<${SendSome} group=${group} like=${like} onClose=${() => end('')} />`}
    ${open === 'aside' && html`<${Sure} title=${say`Set ${letters} of ${group} aside?`} does=${say`Set aside`} work=${() => api.purge(group)} onClose=${() => end('')}>
      <p>${say`They stay here until they expire, and nobody is reminded of them any more.`}</p><//>`}
    <${Browser} topic=${queue.topic} query=${query} overview=${overview} now=${now}
      page=${(/** @type {Record<string, string>} */ wish) => to('letters', group, wish)} />`;
}

/** Asks who is to get dead letters again: everybody who reads the topics they came from, or their group alone. */
/** @param {{group: string, letters: string, open: number, onEnd: (problem: string) => void}} props */
function SendAgain({group, letters, open, onEnd}) {
  const total = useRef(open);
  const [found, setFound] = useState(/** @type {DeadLetterOrigins | null} */ (null));
  const [sent, setSent] = useState(0);
  const {busy, run} = useAction();
  if (!busy) total.current = open;
  useEffect(() => { api.letters(group).then(setFound, (/** @type {Error} */ {message}) => onEnd(message)); }, []);
  const send = (/** @type {boolean} */ alone) => run(async () => {
    onEnd(await resend(group, alone, undefined, total.current, setSent).then(() => '', (/** @type {Error} */ {message}) => message));
  });
  const known = found?.origins.filter((origin) => origin.topic !== null) ?? [];
  const lost = found?.origins.find((origin) => origin.topic === null)?.letters ?? 0;
  return html`<${Dialog} title=${say`Send ${letters} of ${group} again?`} onClose=${() => onEnd('')}>
    ${!found ? html`<p>…</p>` : html`
    ${known.map(({topic, letters, groups}) => html`<p key=${topic}>${say`${count(letters)} came from ${html`<b>${topic}</b>`}.`} ${
      groups.length === 0 ? say`Sent there, nobody gets them, for no group reads it.`
        : say`Sent there, these groups get them once more: ${html`<b>${groups.join(', ')}</b>`}.`}</p>`)}
    ${lost > 0 && html`<p>${say`${count(lost)} without a topic of origin can go to ${group} only.`}</p>`}
    ${busy && html`<p role="status"><progress max=${total.current} value=${sent}></progress> ${say`${count(sent)} were sent again.`}</p>`}
    <p class="choices">
      <button type="button" class="plain" disabled=${busy} onClick=${() => send(true)}>${say`Send to ${group} only`}</button>
      ${known.length > 0 && html`<button type="button" class="plain" disabled=${busy} onClick=${() => send(false)}>${
        known.length === 1 ? say`Send to ${known[0].topic}` : say`Send to the ${known.length} topics`}</button>`}
      <button type="button" class="plain" disabled=${busy} onClick=${() => onEnd('')}>${say`Cancel`}</button>
    </p>`}<//>`;
}

/** Asks where those letters are to go that are looked for. @param {{group: string, like: Record<string, string>, onClose: () => void}} props */
function SendSome({group, like, onClose}) {
  const [sent, setSent] = useState(/** @type {number | null} */ (null));
  const {busy, problem, run} = useAction();
  const send = (/** @type {boolean} */ alone) => run(() => resend(group, alone, like, Infinity, setSent));
  return html`<${Dialog} title=${say`Send the open letters that this search finds?`} onClose=${onClose}>
    <ul>${Object.entries(like).map(([field, value]) => html`<li key=${field}><code>${field}: ${value}</code></li>`)}</ul>
    <p role="status">${busy && html`<progress></progress> `}${sent === null ? say`They stay open: whoever sends all of ${group} later sends these once more.` : say`${count(sent)} were sent again.`}</p>
    <${Problem} problem=${problem} />
    <p class="choices">${sent === null && html`<button type="button" class="plain" disabled=${busy} onClick=${() => send(true)}>${say`Send to ${group} only`}</button>
      <button type="button" class="plain" disabled=${busy} onClick=${() => send(false)}>${say`Send to where they came from`}</button>`}
      <button type="button" class="plain" onClick=${onClose}>${sent === null ? say`Cancel` : say`Close`}</button></p><//>`;
}
