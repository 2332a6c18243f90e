// For those who try things out: the server's clock, replication, and faults that are ordered.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {bytes, clock, count, span} from './format.js';
import {useFresh} from './live.js';
import {html, Nothing, Panel, Problem, typed, useAction} from './parts.js';
import {Raft} from './raft.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {DelayedMessage, HalfMessage} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** Faults to begin with. @type {Record<string, object>} */
const EXAMPLES = {
  [say`busy`]: {name: 'busy', at: {request: 'SEND_MESSAGE'}, when: {every: 3}, then: {code: 'SYSTEM_BUSY'}},
  [say`slow`]: {name: 'slow', at: {request: 'PULL_MESSAGE'}, then: {delay: '2s'}},
  [say`twice`]: {name: 'twice', at: {request: 'SEND_MESSAGE'}, when: {times: 1}, then: {duplicate: 1}},
  [say`full`]: {name: 'full', then: {disk_full: true}},
};

/** @param {{live: Live}} props */
export const LabPage = ({live}) => html`<${Time} live=${live} /><${Replicas} live=${live} /><${Faults} live=${live} />`;

/** @param {{live: Live}} props */
function Time({live: {overview, now}}) {
  const [by, setBy] = useState('10m');
  const [told, setTold] = useState('');
  const {busy, problem, run} = useAction();
  const waiting = useFresh(() => Promise.all([api.delayed({max: '1'}), api.transactions({max: '1'})]), overview);
  const [due] = (waiting.value ?? []).flatMap(({messages}) => /** @type {(HalfMessage | DelayedMessage)[]} */ (messages)).sort((one, other) => one.due_ms - other.due_ms);
  const {skew_ms, scale} = overview?.server ?? {skew_ms: 0, scale: 1};
  const move = (/** @type {object} */ wish) => run(async () => {
    const {stops, deliveries = 0, checks = 0} = await api.moveClock(wish);
    setTold(stops === undefined ? '' : say`On the way ${count(deliveries)} messages were delivered and ${count(checks)} producers asked.`);
  });
  const button = (/** @type {string} */ label, /** @type {object} */ wish) =>
    html`<button type="button" class="plain" disabled=${busy} onClick=${() => move(wish)}>${label}</button>`;
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    move({advance: by});
  };
  return html`<${Panel} id="clock" title=${say`The server's clock`} tally=${skew_ms > 0 && say`${span(skew_ms)} ahead`}><div class="inside">
    <p class="time">${clock(now, now)} ${scale !== 1 && html`<span class="quiet">${scale === 0 ? say`stands still` : say`${count(scale)} times as fast`}</span>`}</p>
    <p>${say`Delays, retries and checks go by it. What is due on the way happens now, in its order; clients stay connected.`}</p>
    ${due && html`<p>${say`Due next: ${html`<a href=${to('messages', due.id)}>${due.keys || due.id}</a>`} for ${due.topic}, in ${span(due.due_ms - now)}.`}</p>`}
    <form class="filter" onSubmit=${submit}><label><span>${say`Let pass`}</span><input value=${by} onInput=${(/** @type {InputEvent} */ event) => setBy(typed(event))} /></label>
      <button type="submit" class="plain" disabled=${busy}>${say`Go`}</button></form>
    <p class="choices">${button(say`To the next delayed message`, {advance_to_next: 'delayed'})} ${button(say`To the next retry`, {advance_to_next: 'retry'})}
      ${button(say`To the next check`, {advance_to_next: 'check'})} ${scale === 1 ? button(say`Stand still`, {freeze: true}) : button(say`Run as usual`, {freeze: false})}
      ${button(say`60 times as fast`, {scale: 60})}</p>
    ${told && html`<p role="status">${told}</p>`}<${Problem} problem=${problem} /></div><//>`;
}

/** Master and slave, if this server has one: how far it is, and what happens when one of them is away. @param {{live: Live}} props */
function Replicas({live: {overview}}) {
  const {value, again} = useFresh(api.replication, overview);
  const {busy, problem, run} = useAction();
  if (value?.raft) return html`<${Raft} ...${value.raft} troubles=${value.trouble_texts} />`;
  const {master, slave} = value ?? {master: null, slave: null};
  if (!master || (master.running && !master.paused && !slave && !master.slaves?.length)) return null;
  const button = (/** @type {string} */ label, /** @type {object} */ wish) => html`<button type="button" class="plain" disabled=${busy}
    onClick=${() => run(() => api.steer(wish).then(again))}>${label}</button>`;
  return html`<${Panel} id="replication" title=${say`Replication`} tally=${master.role}><div class="inside">
    ${master.slaves?.map(({address, in_sync, lag_bytes}) => html`<p key=${address}>${address} · ${in_sync ? say`in sync` : say`${bytes(lag_bytes)} behind`}</p>`)}
    ${!master.running && html`<p>${say`The master is stopped.`}</p>`}${slave && !slave.running && html`<p>${say`The slave is stopped.`}</p>`}
    <p class="choices">${master.running && (master.paused ? button(say`Let replication go on`, {paused: false}) : button(say`Hold replication back`, {paused: true}))}
      ${master.running ? button(say`Stop the master`, {stop: 'master'}) : button(say`Start the master`, {start: 'master'})}
      ${slave && (slave.running ? button(say`Stop the slave`, {stop: 'slave'}) : button(say`Start the slave`, {start: 'slave'}))}</p>
    <${Problem} problem=${problem} /></div><//>`;
}

/** @param {string} json */
function parse(json) {
  try {
    return JSON.parse(json);
  } catch (cause) {
    throw new Error(say`This is not valid JSON: ${/** @type {Error} */ (cause).message}`);
  }
}

/** @param {{live: Live}} props */
function Faults({live: {overview}}) {
  const {value, error, again} = useFresh(api.faults, overview);
  const [wish, setWish] = useState(() => JSON.stringify(Object.values(EXAMPLES)[0]));
  const {busy, problem, run} = useAction();
  const change = (/** @type {() => Promise<any>} */ work) => run(async () => {
    await work();
    again();
  });
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    change(async () => api.orderFault(parse(wish)));
  };
  return html`<${Panel} id="faults" title=${say`Faults`} tally=${value?.faults.length}><div class="inside">
    <p>${say`What is to go wrong for clients, until it is removed.`}</p>
    ${value ? value.faults.length > 0 && html`<table class="cards"><thead><tr><th scope="col">${say`Fault`}</th><th scope="col" class="number">${say`Struck`}</th>
        <th scope="col"><span class="offscreen">${say`Remove`}</span></th></tr></thead>
      <tbody>${value.faults.map(({name, at, when, then, hits}) => html`<tr key=${name}>
        <td>${name}<span class="under"><code>${JSON.stringify({at, when, then})}</code></span></td><td class="number" data-label=${say`Struck`}>${count(hits)}</td>
        <td class="number"><button type="button" class="plain" disabled=${busy} onClick=${() => change(() => api.removeFault(name))}
          aria-label=${say`Remove ${name}`}>${say`Remove`}</button></td></tr>`)}</tbody></table>` : html`<${Nothing} error=${error} />`}
    <form class="fields" onSubmit=${submit}><label>${say`A new one, as JSON`}<textarea rows="4" spellcheck=${false} value=${wish}
        onInput=${(/** @type {InputEvent} */ event) => setWish(typed(event))}></textarea></label>
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Add fault`}</button>
        ${Object.entries(EXAMPLES).map(([name, fault]) => html`<button type="button" class="plain" key=${name} onClick=${() => setWish(JSON.stringify(fault))}>${name}</button>`)}</p></form>
    <${Problem} problem=${problem} /></div><//>`;
}
