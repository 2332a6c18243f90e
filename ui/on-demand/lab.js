// Controls for experiments: the server's clock, replication and fault injection.

import {useRef, useState} from 'preact/hooks';
import * as api from '../api.js';
import {bytes, clock, count, span} from '../format.js';
import {useFresh} from '../live.js';
import {html, Nothing, Panel, Problem, report, typed, useAction} from '../parts.js';
import {Raft} from '../raft.js';
import {to} from '../route.js';
import {NewRows, useSteady} from '../steady.js';
import {say} from '../words.js';

/** @import {DelayedMessage, HalfMessage} from '../api-types.js' */
/** @typedef {import('../live.js').Live} Live */

/** Example faults, by their labels. @type {Record<string, object>} */
const EXAMPLES = {
  [say`Broker busy`]: {name: 'busy', at: {request: 'SEND_MESSAGE'}, when: {every: 3}, then: {code: 'SYSTEM_BUSY'}},
  [say`Slow pulls`]: {name: 'slow', at: {request: 'PULL_MESSAGE'}, then: {delay: '2s'}},
  [say`Duplicate message`]: {name: 'twice', at: {request: 'SEND_MESSAGE'}, when: {times: 1}, then: {duplicate: 1}},
  [say`Disk full`]: {name: 'full', then: {disk_full: true}},
};

/** @param {{live: Live}} props */
export const LabPage = ({live}) => html`<${Time} live=${live} /><${Replicas} live=${live} /><${Faults} live=${live} />`;

/** @param {{live: Live}} props */
function Time({live: {overview, now}}) {
  const [by, setBy] = useState('10m');
  const {busy, problem, run} = useAction();
  const waiting = useFresh(() => Promise.all([api.delayed({max: '1'}), api.transactions({max: '1'})]), overview);
  const next = (waiting.value ?? []).flatMap(({messages}) => /** @type {(HalfMessage | DelayedMessage)[]} */ (messages)).sort((one, other) => one.due_ms - other.due_ms);
  const steady = useSteady(next.slice(0, 1), ({id}) => id);
  const [due] = steady.rows;
  const {skew_ms, scale} = overview?.server ?? {skew_ms: 0, scale: 1};
  const move = (/** @type {object} */ wish) => run(async () => {
    const {stops, deliveries = 0, checks = 0} = await api.moveClock(wish);
    if (stops !== undefined) report(say`Advanced the clock. Messages delivered: ${count(deliveries)}. Transaction checks: ${count(checks)}.`);
  });
  const button = (/** @type {string} */ label, /** @type {object} */ wish) =>
    html`<button type="button" class="plain" disabled=${busy} onClick=${() => move(wish)}>${label}</button>`;
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    move({advance: by});
  };
  return html`<${Panel} id="clock" title=${say`Server clock`} tally=${skew_ms > 0 && say`${span(skew_ms)} ahead`}><div class="inside">
    <p class="time">${clock(now, now)} ${scale !== 1 && html`<span class="quiet">${scale === 0 ? say`frozen` : say`${count(scale)}× speed`}</span>`}</p>
    <p>${say`Advance the clock to trigger delayed messages, retries and transaction checks at once, in order. Clients stay connected.`}</p>
    <p class="one-line" ...${steady.props}>${due ? say`Next due in ${span(due.due_ms - now)}: ${html`<a href=${to('messages', due.id)}>${due.keys || due.id}</a>`} in topic "${due.topic}"`
      : say`Nothing is scheduled.`}</p>
    <form class="filter" onSubmit=${submit}><label><span>${say`Advance by`}</span><input value=${by} onInput=${(/** @type {InputEvent} */ event) => setBy(typed(event))} /></label>
      <button type="submit" class="plain" disabled=${busy}>${say`Advance`}</button></form>
    <p class="choices">${button(say`Advance to next delayed message`, {advance_to_next: 'delayed'})} ${button(say`Advance to next retry`, {advance_to_next: 'retry'})}
      ${button(say`Advance to next transaction check`, {advance_to_next: 'check'})} ${scale === 1 ? button(say`Freeze clock`, {freeze: true}) : button(say`Normal speed`, {freeze: false})}
      ${button(say`60× speed`, {scale: 60})}</p>
    <${Problem} problem=${problem} /></div><//>`;
}

/** The state of master and slave, with buttons that pause replication or stop either. @param {{live: Live}} props */
function Replicas({live: {overview}}) {
  const {value, again} = useFresh(api.replication, overview);
  const {busy, problem, run} = useAction();
  if (value?.raft) return html`<${Raft} ...${value.raft} troubles=${value.trouble_texts} />`;
  const {master, slave} = value ?? {master: null, slave: null};
  if (!master || (master.running && !master.paused && !slave && !master.slaves?.length)) return null;
  const button = (/** @type {string} */ label, /** @type {object} */ request, /** @type {string} */ done) => html`<button type="button"
    class=${`plain ${'stop' in request ? 'danger' : ''}`} disabled=${busy} onClick=${() => run(async () => {
      await api.steer(request);
      report(done);
      again();
    })}>${label}</button>`;
  const state = (/** @type {string} */ tone, /** @type {string} */ text) => html`<p><span class=${`dot ${tone}`}></span>${text}</p>`;
  // The states are below the buttons, so that a change does not move a button.
  return html`<${Panel} id="replication" title=${say`Replication`} tally=${master.role}><div class="inside">
    <p class="choices">${master.running ? button(say`Stop the master`, {stop: 'master'}, say`Stopped the master.`) : button(say`Start the master`, {start: 'master'}, say`Started the master.`)}
      ${slave && (slave.running ? button(say`Stop the slave`, {stop: 'slave'}, say`Stopped the slave.`) : button(say`Start the slave`, {start: 'slave'}, say`Started the slave.`))}
      ${master.running && (master.paused ? button(say`Resume replication`, {paused: false}, say`Resumed replication.`)
        : button(say`Pause replication`, {paused: true}, say`Paused replication.`))}</p>
    ${!master.running && state('bad', say`The master is down.`)}${slave && !slave.running && state('bad', say`The slave is down.`)}
    ${master.running && master.paused && state('warn', say`Replication is paused.`)}
    ${master.slaves?.map(({address, in_sync, lag_bytes}) => (in_sync && !master.paused ? state('good', say`Slave ${address} is in sync.`)
      : state('warn', say`Slave ${address} has a lag of ${bytes(lag_bytes)}.`)))}
    <${Problem} problem=${problem} /></div><//>`;
}

/** @param {string} json */
function parse(json) {
  try {
    return JSON.parse(json);
  } catch (cause) {
    throw new Error(say`Invalid JSON: ${/** @type {Error} */ (cause).message}`);
  }
}

/** @param {{live: Live}} props */
function Faults({live: {overview}}) {
  // The user's own change shows at once, also under the pointer.
  const changes = useRef(0);
  const {value, error, again} = useFresh(async () => ({changes: changes.current, ...await api.faults()}), overview);
  const [wish, setWish] = useState(() => JSON.stringify(Object.values(EXAMPLES)[0]));
  const {busy, problem, run} = useAction();
  const steady = useSteady(value?.faults ?? [], ({name}) => name, value?.changes);
  /** @param {() => Promise<string>} work returns the text to report */
  const change = (work) => run(async () => {
    report(await work());
    changes.current += 1;
    again();
  });
  const remove = (/** @type {string} */ name) => change(() => api.removeFault(name).then(() => say`Removed fault "${name}".`));
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    change(async () => {
      const fault = parse(wish);
      await api.orderFault(fault);
      return say`Injected fault "${fault.name}".`;
    });
  };
  return html`<${Panel} id="faults" title=${say`Fault injection`} tally=${value?.faults.length}><div class="inside">
    <p>${say`An injected fault affects clients until you remove it.`}</p>
    ${value ? steady.rows.length > 0 && html`<div ...${steady.props}><${NewRows} count=${steady.added} onClick=${steady.release} />
      <table class="cards"><thead><tr><th scope="col">${say`Fault`}</th><th scope="col" class="number">${say`Times fired`}</th>
        <th scope="col"><span class="offscreen">${say`Remove`}</span></th></tr></thead>
      <tbody>${steady.rows.map(({name, at, when, then, hits}) => html`<tr key=${name}>
        <td>${name}<span class="under"><code>${JSON.stringify({at, when, then})}</code></span></td><td class="number" data-label=${say`Times fired`}>${count(hits)}</td>
        <td class="number"><button type="button" class="plain danger" disabled=${busy} onClick=${() => remove(name)}
          aria-label=${say`Remove fault "${name}"`}>${say`Remove`}</button></td></tr>`)}</tbody></table></div>` : html`<${Nothing} error=${error} />`}
    <form class="fields" onSubmit=${submit}><label>${say`New fault (JSON)`}<textarea rows="4" spellcheck=${false} value=${wish}
        onInput=${(/** @type {InputEvent} */ event) => setWish(typed(event))}></textarea></label>
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Inject fault`}</button>
        <span class="quiet examples">${say`Examples:`}</span>
        ${Object.entries(EXAMPLES).map(([name, fault]) => html`<button type="button" class="plain" key=${name} onClick=${() => setWish(JSON.stringify(fault))}>${name}</button>`)}</p></form>
    <${Problem} problem=${problem} /></div><//>`;
}
