// What nobody can consume yet: half messages without a decision, and messages whose time has not come.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {NothingYet} from './connect.js';
import {ago, clock, count, span} from './format.js';
import {useFresh} from './live.js';
import {Badge, html, Narrow, Nothing, Panel, Problem, Sure, useAction} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {DelayedMessage, HalfMessage} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** @param {{query: URLSearchParams, live: Live}} props */
export function WaitingPage({query, live: {overview, now}}) {
  const topic = query.get('topic') ?? '';
  const halves = useFresh(() => api.transactions({topic, after: query.get('halves') ?? ''}), overview, `${query}`);
  const delayed = useFresh(() => api.delayed({topic, after: query.get('delayed') ?? ''}), overview, `${query}`);
  const [dropping, setDropping] = useState(/** @type {HalfMessage | null} */ (null));
  const [cancelling, setCancelling] = useState(/** @type {DelayedMessage | null} */ (null));
  const {busy, problem, run} = useAction();
  const decide = (/** @type {HalfMessage} */ half, /** @type {'commit' | 'ask'} */ decision) => run(async () => {
    await api.decide(half, decision);
    halves.again();
  });
  const travel = (/** @type {number} */ at_ms) => run(async () => {
    await api.moveClock({to: new Date(at_ms).toISOString()});
    delayed.again();
  });
  const end = async (/** @type {DelayedMessage} */ one, /** @type {'deliver' | 'cancel'} */ how) => {
    await api.endWait(one, how);
    delayed.again();
  };
  const message = (/** @type {HalfMessage | DelayedMessage} */ {id, topic, keys, stored_ms}) => html`<td><a href=${to('messages', id)}>${keys || id}</a>
    <span class="under">${say`for ${topic}, stored ${ago(stored_ms, now)}`}</span></td>`;
  const link = (/** @type {string} */ list, /** @type {string} */ after, /** @type {string} */ label) =>
    html`<a class="plain more" href=${to('waiting', '', {...Object.fromEntries(query), [list]: after})}>${label}</a>`;
  const pages = (/** @type {string} */ list, /** @type {string | null | undefined} */ next) =>
    [query.get(list) && link(list, '', say`Back to the first`), next && link(list, next, say`Later ones`)];
  const nothing = (/** @type {typeof halves | typeof delayed} */ {value, error}, /** @type {string} */ flag, /** @type {string} */ text) => (value?.total === 0
    ? html`<${NothingYet} overview=${overview} command=${`send my-topic hello ${flag}`}>${text}<//>` : html`<${Nothing} error=${error}>${value && say`None matches.`}<//>`);
  return html`<div class="filter"><${Narrow} key=${topic} label=${say`Topic`} value=${topic}
      onText=${(/** @type {string} */ topic) => { location.hash = to('waiting', '', {topic}); }} /></div>
    <${Problem} problem=${problem} />
    ${dropping && html`<${Sure} title=${say`Roll back ${dropping.keys || dropping.id}?`} does=${say`Roll back`} onClose=${() => setDropping(null)}
      work=${() => api.decide(dropping, 'rollback')}><p>${say`No consumer of ${dropping.topic} gets it.`}</p><//>`}
    ${cancelling && html`<${Sure} title=${say`Cancel ${cancelling.keys || cancelling.id}?`} does=${say`Never deliver it`} onClose=${() => setCancelling(null)}
      work=${() => end(cancelling, 'cancel')}><p>${say`No consumer of ${cancelling.group ?? cancelling.topic} gets it.`}</p><//>`}
    <${Panel} id="halves" title=${say`Transactions without a decision`} tally=${halves.value && count(halves.value.total)}>
      ${!halves.value?.messages.length ? nothing(halves, '--transaction pending', say`None. Every producer has decided.`) : html`<table class="cards">
      <thead><tr><th scope="col">${say`Message`}</th><th scope="col">${say`Producers`}</th><th scope="col" class="number">${say`Decide for them`}</th></tr></thead>
      <tbody>${halves.value.messages.map((half) => html`<tr key=${half.id}>${message(half)}
        <td>${half.group} ${half.parked && html`<${Badge} tone="warn" title=${say`The next one that connects is asked at once`}>${say`none connected`}<//>`}
          <span class="under">${half.checks === 0 ? say`not asked so far` : half.checks === 1 ? say`asked once` : say`asked ${count(half.checks)} times`}${half.due_ms > now && say`, next in ${span(half.due_ms - now)}`}</span></td>
        <td class="number">${!half.parked && html`<button type="button" class="plain" disabled=${busy} onClick=${() => decide(half, 'ask')}>${say`Ask now`}</button>`}
          <button type="button" class="plain" disabled=${busy} onClick=${() => decide(half, 'commit')}>${say`Commit`}</button>
          <button type="button" class="plain" disabled=${busy} onClick=${() => setDropping(half)}>${say`Roll back`}</button></td></tr>`)}</tbody>
    </table>`}${pages('halves', halves.value?.next)}<//>
    <${Panel} id="delayed" title=${say`Delivered later`} tally=${delayed.value && count(delayed.value.total)}>
      ${!delayed.value?.messages.length ? nothing(delayed, '--delay 10m', say`None. Every message was delivered at once.`) : html`<table class="cards">
      <thead><tr><th scope="col">${say`Message`}</th><th scope="col">${say`Why`}</th><th scope="col">${say`Due`}</th>
        <th scope="col"><span class="offscreen">${say`Decide for them`}</span></th></tr></thead>
      <tbody>${delayed.value.messages.map((one) => html`<tr key=${`${one.id} ${one.group} ${one.due_ms}`}>${message(one)}
        <td>${one.group ? say`retry ${count(one.times)} of ${html`<a href=${to('groups', one.group)}>${one.group}</a>`}`
          : one.level === null ? say`its producer named the time` : say`delay level ${one.level}`}</td>
        <td class="when">${clock(one.due_ms, now)}<span class="under">${say`in ${span(one.due_ms - now)}`}</span></td>
        <td class="number"><button type="button" class="plain" disabled=${busy} title=${say`Lets the server's time pass until then`}
            onClick=${() => travel(one.due_ms)}>${say`Go there`}</button>
          ${(one.level !== null || one.popped || !one.group) && html`<button type="button" class="plain" disabled=${busy} onClick=${() => run(() => end(one, 'deliver'))}>${say`Deliver now`}</button>
            <button type="button" class="plain" disabled=${busy} onClick=${() => setCancelling(one)}>${say`Cancel`}</button>`}</td></tr>`)}</tbody>
    </table>`}${pages('delayed', delayed.value?.next)}<//>`;
}
