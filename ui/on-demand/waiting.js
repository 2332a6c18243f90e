// Messages that cannot be consumed yet: half messages, and delayed messages and retries that are not due.

import {useRef, useState} from 'preact/hooks';
import * as api from '../api.js';
import {NothingYet} from '../connect.js';
import {ago, clock, count, span} from '../format.js';
import {useFresh} from '../live.js';
import {Badge, html, Narrow, Nothing, Panel, Problem, report, Sure, useAction} from '../parts.js';
import {to} from '../route.js';
import {NewRows, useFrozen, useSteady} from '../steady.js';
import {checkedTimes} from '../timeline.js';
import {say} from '../words.js';

/** @import {DelayedMessage, HalfMessage, Overview} from '../api-types.js' */
/** @typedef {import('../live.js').Live} Live */
/** @typedef {{title: string, text: string, does: string, done: string, work: () => Promise<unknown>, harmless?: boolean, cancel?: string}} Confirmation */
/** @typedef {{query: URLSearchParams, confirm: (confirmation: Confirmation) => void, isFrozen: boolean, overview: Overview | null, now: number}} ListProps */

/** Half messages of a page. The server pages by the next check, so a message changes its page with each check; few lists should have pages. */
const HALVES_PAGE = 500;

/** @param {{query: URLSearchParams, live: Live}} props */
export function WaitingPage({query, live: {overview, now}}) {
  // It holds the message as it was clicked, whatever happens to the list meanwhile.
  const [confirmation, confirm] = useState(/** @type {Confirmation | null} */ (null));
  // Both lists freeze together, because a change of the upper one moves the lower one.
  const frozen = useFrozen();
  const props = {query, confirm, isFrozen: frozen.isFrozen, overview, now};
  return html`<div class="filter"><${Narrow} label=${say`Topic`} placeholder=${say`All topics`} value=${query.get('topic') ?? ''}
      onText=${(/** @type {string} */ topic) => { location.hash = to('waiting', '', {topic}); }} /></div>
    ${confirmation && html`<${Sure} ...${confirmation} onClose=${() => confirm(null)}><p>${confirmation.text}</p><//>`}
    <div class="column" ...${frozen.props}><${HalfMessages} ...${props} /><${DelayedMessages} ...${props} /></div>`;
}

/** @param {HalfMessage | DelayedMessage} message */
const nameOf = ({keys, id}) => keys || id;

/** The server's total ignores the topic filter and the user's policies.
 * @param {{total: number} | null} page @param {string} topic @param {import('../api-types.js').Overview | null} overview */
const tally = (page, topic, overview) => page && (topic || overview?.access?.restricted ? say`${count(page.total)} in all topics` : count(page.total));

/** @param {ListProps} props */
function HalfMessages({query, confirm, isFrozen, overview, now}) {
  const part = {topic: query.get('topic') ?? '', after: query.get('halves') ?? '', max: `${HALVES_PAGE}`};
  const scope = api.query(part);
  const page = useFresh(() => api.transactions(part), overview, scope);
  // The server sorts by the next check, which every check changes. Here new ones go to the end.
  const ranks = useRef(/** @type {Map<string, number>} */ (new Map()));
  const rank = (/** @type {HalfMessage} */ {id}) => ranks.current.get(id) ?? ranks.current.size;
  const ordered = (page.value?.messages ?? []).toSorted((one, other) => rank(one) - rank(other));
  const steady = useSteady(ordered, ({id}) => id, page.value && scope, isFrozen);
  ranks.current = new Map(steady.rows.map(({id}, at) => [id, at]));
  const {problem, run} = useAction();
  const commit = (/** @type {HalfMessage} */ half) => confirm({
    title: say`Commit half message "${nameOf(half)}"?`, text: say`The consumers of topic "${half.topic}" will receive it. This cannot be undone.`,
    does: say`Commit`, done: say`Committed half message "${nameOf(half)}".`, harmless: true, work: () => api.decide(half, 'commit'),
  });
  const rollBack = (/** @type {HalfMessage} */ half) => confirm({
    title: say`Roll back half message "${nameOf(half)}"?`, text: say`The consumers of topic "${half.topic}" will never receive it. This cannot be undone.`,
    does: say`Roll back`, done: say`Rolled back half message "${nameOf(half)}".`, work: () => api.decide(half, 'rollback'),
  });
  const check = (/** @type {HalfMessage} */ half) => run(async () => {
    await api.decide(half, 'ask');
    report(say`Requested a transaction check for "${nameOf(half)}".`);
  });
  const row = (/** @type {HalfMessage} */ half) => {
    const isOver = steady.isGone(half) && !part.after && !page.value?.next;
    return html`<tr key=${half.id} class=${isOver ? 'gone' : undefined}><${MessageCell} message=${half} now=${now} />
      <td>${half.group} ${half.parked && html`<${Badge} tone="warn" title=${say`The next producer that connects gets the transaction check`}>${say`no producer online`}<//>`}
        <span class="under">${isOver ? say`no longer pending` : [checkedTimes(half.checks), half.due_ms > now && !half.parked && say`, next check in ${span(half.due_ms - now)}`]}</span></td>
      <td class="actions">${button(say`Check now`, isOver || half.parked, () => check(half))}
        ${button(say`Commit`, isOver, () => commit(half))}${button(say`Roll back`, isOver, () => rollBack(half), 'danger')}</td></tr>`;
  };
  return html`<${Panel} id="halves" title=${say`Half messages`} tally=${tally(page.value, part.topic, overview)}><${Problem} problem=${problem} />
    <${Rows} steady=${steady} page=${page} isFiltered=${!!(part.topic || part.after)} heads=${[say`Producer group`]} row=${row} overview=${overview} flag="--transaction pending"
      none=${say`No half messages are waiting for a commit or rollback.`} /><${Pages} query=${query} name="halves" next=${page.value?.next} /><//>`;
}

/** @param {ListProps} props */
function DelayedMessages({query, confirm, isFrozen, overview, now}) {
  const part = {topic: query.get('topic') ?? '', after: query.get('delayed') ?? ''};
  const scope = api.query(part);
  const page = useFresh(() => api.delayed(part), overview, scope);
  const keyOf = (/** @type {DelayedMessage} */ {id, group, times, stored_ms}) => `${id} ${group} ${times} ${stored_ms}`;
  const steady = useSteady(page.value?.messages ?? [], keyOf, page.value && scope, isFrozen);
  const subject = (/** @type {DelayedMessage} */ one) => (one.group ? say`the retry of "${nameOf(one)}"` : say`delayed message "${nameOf(one)}"`);
  const receivers = (/** @type {DelayedMessage} */ one) => (one.group ? say`group "${one.group}"` : say`topic "${one.topic}"`);
  const advance = (/** @type {DelayedMessage} */ one) => confirm({
    title: say`Advance the clock until "${nameOf(one)}" is due?`,
    text: say`The server's clock moves to ${clock(one.due_ms, now)}. All delays, retries and transaction checks due by then fire now. The clock cannot be moved back.`,
    does: say`Advance the clock`, done: say`Advanced the clock to ${clock(one.due_ms, now)}.`, harmless: true,
    work: () => api.moveClock({to: new Date(one.due_ms).toISOString()}),
  });
  const deliver = (/** @type {DelayedMessage} */ one) => confirm({
    title: say`Deliver ${subject(one)} now?`, text: say`It is delivered to ${receivers(one)} now instead of at ${clock(one.due_ms, now)}.`,
    does: say`Deliver now`, done: say`Delivered ${subject(one)}.`, harmless: true, work: () => api.endWait(one, 'deliver'),
  });
  const cancel = (/** @type {DelayedMessage} */ one) => confirm({
    title: say`Cancel ${subject(one)}?`, text: say`It will never be delivered to ${receivers(one)}. This cannot be undone.`,
    does: say`Cancel delivery`, cancel: say`Keep it`, done: say`Canceled ${subject(one)}.`, work: () => api.endWait(one, 'cancel'),
  });
  const row = (/** @type {DelayedMessage} */ one) => {
    // A message that was only pushed off a full page is due after the last one on it.
    const isOver = steady.isGone(one) && (!page.value?.next || one.due_ms < (page.value.messages.at(-1)?.due_ms ?? 0));
    const isFixed = isOver || (one.level === null && !one.popped && !!one.group);
    return html`<tr key=${keyOf(one)} class=${isOver ? 'gone' : undefined}><${MessageCell} message=${one} now=${now} />
      <td>${one.group ? say`retry ${count(one.times)} for ${html`<a href=${to('groups', one.group)}>${one.group}</a>`}`
        : one.level === null ? say`scheduled by the producer` : say`delay level ${one.level}`}</td>
      <td>${clock(one.due_ms, now)}<span class="under">${isOver ? say`no longer pending` : say`in ${span(one.due_ms - now)}`}</span></td>
      <td class="actions">${button(say`Advance clock`, isOver, () => advance(one))}
        ${button(say`Deliver now`, isFixed, () => deliver(one))}${button(say`Cancel`, isFixed, () => cancel(one), 'danger')}</td></tr>`;
  };
  return html`<${Panel} id="delayed" title=${say`Delayed messages and retries`} tally=${tally(page.value, part.topic, overview)}>
    <${Rows} steady=${steady} page=${page} isFiltered=${!!(part.topic || part.after)} heads=${[say`Reason`, say`Due`]} row=${row} overview=${overview} flag="--delay 10m"
      none=${say`No delayed messages or retries.`} /><${Pages} query=${query} name="delayed" next=${page.value?.next} /><//>`;
}

/** A button that does not apply is disabled and not left out, so that its neighbors stay where they are.
 * @param {string} label @param {boolean} isDisabled @param {() => void} onClick */
const button = (label, isDisabled, onClick, tone = '') => html`<button type="button" class=${`plain ${tone}`} disabled=${isDisabled} onClick=${onClick}>${label}</button>`;

/** @param {{message: HalfMessage | DelayedMessage, now: number}} props */
const MessageCell = ({message, now}) => html`<td><a href=${to('messages', message.id)}>${nameOf(message)}</a>
  <span class="under">${say`${message.topic}, stored ${ago(message.stored_ms, now)}`}</span></td>`;

/**
 * @template R
 * @param {{steady: import('../steady.js').Steady<R>, page: {value: {total: number} | null, error: string | null}, heads: string[], row: (row: R) => any,
 *   isFiltered: boolean, overview: Overview | null, flag: string, none: string}} props `flag` makes `rmq-lite send` send such a message
 */
function Rows({steady, page: {value, error}, isFiltered, heads, row, overview, flag, none}) {
  const offer = html`<${NewRows} count=${steady.added} onClick=${steady.release} />`;
  if (steady.rows.length === 0) {
    return [offer, value && !isFiltered ? html`<${NothingYet} overview=${overview} command=${`send my-topic hello ${flag}`}>${none}<//>`
      : html`<${Nothing} error=${error}>${value && say`No messages match.`}<//>`];
  }
  return html`${offer}<table class="pending cards">
    <thead><tr>${[say`Message`, ...heads].map((head) => html`<th scope="col">${head}</th>`)}
      <th scope="col" class="actions"><span class="offscreen">${say`Actions`}</span></th></tr></thead>
    <tbody>${steady.rows.map(row)}</tbody></table>`;
}

/** @param {{query: URLSearchParams, name: string, next?: string | null}} props `name` is the list's cursor in the URL */
function Pages({query, name, next}) {
  const link = (/** @type {string} */ after, /** @type {string} */ label) =>
    html`<a class="plain more" href=${to('waiting', '', {...Object.fromEntries(query), [name]: after})}>${label}</a>`;
  return [query.get(name) && link('', say`First page`), next && link(next, say`Next page`)];
}
