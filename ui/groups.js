// Consumer groups: their list, and the page of one with its health, progress, consumers and history.

import {useEffect, useState} from 'preact/hooks';
import * as api from './api.js';
import {History} from './chart.js';
import {NothingYet} from './connect.js';
import {useDialog} from './dialog-link.js';
import {Doctor} from './doctor.js';
import {ago, brief, clientKind, count, heldBy, queueName, rate, span} from './format.js';
import {GroupHealth, Lag} from './health.js';
import {List, Quiet} from './list.js';
import {useFresh, useRate} from './live.js';
import {Badge, Dialog, html, Nothing, Panel, Problem, report, Sure, typed, useAction} from './parts.js';
import {ResetOffsets} from './reset.js';
import {to} from './route.js';
import {NewRows, useSteady} from './steady.js';
import {say} from './words.js';

/** @import {Group, GroupDetail, GroupMember, GroupQueue, QueueLock, ResetOffsetsRequest} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

const isRetry = (/** @type {string} */ topic) => topic.startsWith('%RETRY%');

/** @param {{filter: import('./list.js').Filter, live: Live}} props */
export function Groups({filter, live: {overview, rates}}) {
  /** Every row has two lines, whatever its figures, so that no update moves the rows below. @type {import('./list.js').Column<Group>[]} */
  const columns = [
    {label: say`Group`, sort: 'name', cell: (group) => html`<a href=${to('groups', group.name)}>${group.name}</a><${Marks} group=${group} /><${TopicNames} group=${group} />`},
    {label: say`Health`, sort: 'health', text: true, cell: (group) => html`<${GroupHealth} group=${group} />
      <span class="under">${Boolean(group.dead_letters) && html`<a href=${to('letters', group.name)}>${say`${brief(group.dead_letters)} in DLQ`}</a>`}</span>`},
    {label: say`Consumers`, sort: 'members', wide: true, cell: (group) => html`<${Quiet} value=${group.members} text=${count} />`},
    {label: say`Out/s`, sort: 'rate', wide: true, title: say`Messages delivered per second`,
      cell: (group) => html`<${Quiet} value=${group.messages_out === undefined ? null : rates.out && group.rate} text=${rate} />`},
    {label: say`Pending`, sort: 'outstanding', title: say`Messages that are not consumed yet, in flight or waiting for a retry`,
      cell: (group) => html`<${Lag} value=${group.outstanding ?? group.lag} /><span class="under" title=${pendingParts(group).join(', ')}>${pendingParts(group).at(-1)}</span>`},
  ];
  return html`<${List} id="groups" title=${say`Consumer groups`} load=${api.groups} name=${(/** @type {Group} */ group) => group.name} columns=${columns}
    sort="outstanding" filter=${filter} overview=${overview} noMatch=${say`No groups match.`}
    empty=${html`<${NothingYet} overview=${overview} command="consume my-topic --group my-group">${say`No consumer groups yet.`}<//>`} />`;
}

/** Describes the pending messages that are more than plain lag, or says that they are unknown; the most important last. @param {Group} group @returns {string[]} */
function pendingParts({outstanding, lag, in_flight, retrying, delayed}) {
  const failed = (retrying ?? 0) + (delayed ?? 0);
  return [outstanding === null && lag !== null && say`lag only`, Boolean(in_flight) && say`${brief(in_flight)} in flight`, failed > 0 && say`${brief(failed)} retrying`].filter(Boolean);
}

/** @param {{group: Group}} props */
const Marks = ({group}) => html`${group.system && html`<${Badge}>${say`System`}<//>`}
  ${group.message_model === 'BROADCASTING' && html`<${Badge} tone="info" title=${say`Every consumer receives every message`}>${say`broadcasting`}<//>`}
  ${group.lite && html`<${Badge} tone="info" title=${say`Consumes the lite topics of topic "${group.lite.topic}"`}>${
    {shared: say`lite, shared`, exclusive: say`lite, exclusive`, wildcard: say`lite, wildcard`}[group.lite.model]}<//>`}`;

/** @param {{group: Group}} props */
function TopicNames({group}) {
  const topics = group.topics.filter(({kind}) => kind === 'normal').map(({topic}) => topic);
  return html`<span class="under">${topics.slice(0, 3).join(', ')}${topics.length > 3 && say` and ${topics.length - 3} more`}</span>`;
}

/** The page of one group. @param {{name: string, live: Live}} props */
export function GroupPage({name, live: {overview, now}}) {
  const {value, error, again} = useFresh(() => api.group(name), overview, name, 'clients');
  const locks = useFresh(() => api.locks(overview), overview, '', 'clients');
  const rateOut = useRate(value, value?.messages_out);
  // Apache's brokers report only the lag.
  const pending = value?.outstanding ?? value?.lag ?? null;
  const decrease = -useRate(value, pending);
  const {dialog, open, close: closeDialog} = useDialog(['reset', 'client']);
  const [undo, setUndo] = useState(/** @type {ResetOffsetsRequest | null} */ (null));
  const {busy, problem, run} = useAction();
  if (!value) return html`<${Panel} id="group" title=${name}><${Nothing} error=${error} /><//>`;
  const close = () => {
    closeDialog();
    again();
  };
  const restore = (/** @type {ResetOffsetsRequest} */ request) => run(async () => {
    await api.moveOffsets(name, request);
    setUndo(null);
    report(say`Restored the offsets of group "${name}" in topic "${request.topic}".`);
    again();
  });
  const isRemote = Boolean(overview?.server.cluster);
  const summary = [say`${count(pending)} pending`, ...pendingParts(value)];
  if (rateOut > 0) summary.push(say`${rate(rateOut)}/s out`);
  if (pending && decrease >= 1) summary.push(say`caught up in ${span((pending / decrease) * 1000)}`);
  if (pending && decrease <= -1) summary.push(say`growing by ${rate(-decrease)}/s`);
  // A finding names a consumer by its ID or by its address.
  const client = value.clients.find(({address}) => address === dialog.client)?.client_id ?? dialog.client;
  // Buttons are disabled instead of hidden, so that an update never moves one under the pointer.
  return html`<div class="title"><h2>${name}</h2><${GroupHealth} group=${value} /><${Marks} group=${value} />
      <p class="choices"><a class="plain" href=${to('letters', name)}>${say`Dead letters`}${Boolean(value.dead_letters) && html`<${Badge} tone="bad">${brief(value.dead_letters)}<//>`}</a>
        <button type="button" class="plain" disabled=${pending === null || value.topics.length === 0} onClick=${() => open('reset')}>${say`Reset offsets`}</button>
        ${!isRemote && !value.system && !value.lite && html`<button type="button" class="plain" onClick=${() => open('clone')}>${say`Clone group`}</button>`}
        ${!value.system && html`<button type="button" class="plain danger" disabled=${value.online} title=${value.online ? say`Stop the group's consumers first` : undefined}
          onClick=${() => open('delete')}>${say`Delete group`}</button>`}</p></div>
    ${dialog.open === 'reset' && html`<${ResetOffsets} group=${value} proposed=${dialog} onClose=${close} onReset=${setUndo} />`}
    ${dialog.open === 'clone' && html`<${CloneGroup} group=${name} onClose=${close} />`}
    ${dialog.open === 'delete' && html`<${Sure} title=${say`Delete group "${name}"?`} does=${say`Delete group`} onClose=${close}
      work=${() => api.deleteGroup(name).then(() => { location.hash = to('groups'); })} done=${say`Deleted group "${name}".`}>
      <p>${say`Its offsets and retries will be deleted. If its consumers reconnect, they start as a new group.`} ${say`This cannot be undone.`}</p><//>`}
    ${dialog.open === 'client' && client && html`<${Consumer} group=${name} client=${client} isRemote=${isRemote} onClose=${close} />`}
    ${undo && html`<p class="banner good" role="status">${say`The offsets of group "${name}" in topic "${undo.topic}" were reset.`}${' '}
      <button type="button" class="plain" disabled=${busy} onClick=${() => restore(undo)}>${say`Undo`}</button></p>`}
    <${Problem} problem=${problem || (error ?? '')} />
    ${!isRemote && html`<${Doctor} group=${name} />`}
    <div class="panels">
      <${Panel} id="progress" title=${say`Progress`} tally=${pending !== null && summary.join(' · ')}><${Progress} group=${value} locks=${locks.value ?? []} now=${now} /><//>
      <${Consumers} members=${value.clients} now=${now} onOpen=${(/** @type {string} */ id) => open('client', {client: id})} />
    </div>
    <${History} group=${name} />`;
}

/** @param {{members: GroupMember[], now: number, onOpen: (client: string) => void}} props */
function Consumers({members, now, onOpen}) {
  const steady = useSteady(members, ({client_id, address}) => `${client_id} ${address}`);
  const differ = new Set(members.flatMap(({subscriptions}) => subscriptions ?? [])).size > 1;
  return html`<${Panel} id="clients" title=${say`Consumers`} tally=${members.length}>${steady.rows.length === 0 ? html`<${Nothing}>${say`No consumer is connected.`}<//>`
    : html`<div ...${steady.props}><${NewRows} count=${steady.added} onClick=${steady.release} /><table>
      <thead><tr><th scope="col">${say`Client`}</th><th scope="col" class="number">${say`Last heartbeat`}</th></tr></thead>
      <tbody>${steady.rows.map((member) => html`<tr key=${`${member.client_id} ${member.address}`} class=${steady.isGone(member) ? 'gone' : undefined}>
        <td><button type="button" class="link" onClick=${() => onOpen(member.client_id)}>${member.client_id}</button>
          ${differ && member.subscriptions && html`<${Badge} tone="bad">${member.subscriptions}<//>`}
          <span class="under">${clientKind(member)}</span><${RecentQueues} member=${member} /></td>
        <td class="number">${ago(member.last_heard_ms, now)}</td></tr>`)}</tbody></table>
      ${differ && html`<p class="inside">${say`These consumers have different subscriptions, so messages are lost.`}</p>`}</div>`}<//>`;
}

/** The queues that a consumer recently received messages from, on one line; a remote cluster does not report them. @param {{member: GroupMember}} props */
function RecentQueues({member: {pops, last_read}}) {
  if (!last_read) return null;
  const reads = Object.entries(last_read).map(([topic, ids]) => {
    const name = isRetry(topic) ? say`Retries` : topic;
    return ids.length === 1 ? say`${name} queue ${ids[0]}` : say`${name} queues ${ids.join(', ')}`;
  });
  const text = [pops && say`POP (shares queues)`, reads.length > 0 ? say`last read: ${reads.join('; ')}` : say`no recent deliveries`].filter(Boolean).join(' · ');
  return html`<span class="under one-line" title=${text}>${text}</span>`;
}

/** @param {{group: string, onClose: () => void}} props */
function CloneGroup({group, onClose}) {
  const [name, setName] = useState('');
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    run(async () => {
      await api.cloneGroup(group, name.trim());
      report(say`Cloned group "${group}" as "${name.trim()}".`);
      location.hash = to('groups', name.trim());
    });
  };
  return html`<${Dialog} title=${say`Clone group "${group}"`} onClose=${onClose}><form class="fields" onSubmit=${submit}>
    <p>${say`The new group gets the same settings and offsets, but no retries or dead letters.`}</p>
    <label>${say`Name`}<input required autocomplete="off" spellcheck=${false} value=${name} onInput=${(/** @type {InputEvent} */ event) => setName(typed(event))} /></label>
    <${Problem} problem=${problem} />
    <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Create`}</button>
      <button type="button" class="plain" onClick=${onClose}>${say`Cancel`}</button></p></form><//>`;
}

/** @param {{group: GroupDetail, locks: QueueLock[], now: number}} props */
function Progress({group, locks, now}) {
  if (group.topics.length === 0) return html`<${Nothing}>${say`No subscriptions or committed offsets.`}<//>`;
  const queueRow = (/** @type {GroupQueue} */ queue) => {
    const lock = locks.find((one) => one.group === group.name && one.topic === queue.topic && one.queue_id === queue.queue_id);
    const holder = lock && heldBy(lock, now);
    return html`<tr key=${`${queue.topic} ${queueName(queue)}`}><td class="quiet"><span class="one-line" title=${holder}>
        ${queue.waiting && html`<a href=${to('messages', queue.waiting.id)}>${say`oldest pending: ${span(now - queue.waiting.stored_ms)}`}</a>`}
        ${queue.waiting && holder && ' · '}${holder}</span></td>
      <td class="number">${queueName(queue)}</td><td class="number">${brief(queue.committed)}</td>
      <td class="number wide">${brief(queue.max_offset)}</td><td class="number"><${Lag} value=${queue.lag} /></td></tr>`;
  };
  const retriesLast = group.topics.toSorted((one, other) => Number(isRetry(one.topic)) - Number(isRetry(other.topic)));
  return html`<table class="progress">
    <thead><tr><th scope="col">${say`Topic`}</th><th scope="col" class="number">${say`Queue`}</th>
      <th scope="col" class="number" title=${say`Committed offset`}>${say`Committed`}</th><th scope="col" class="number wide">${say`Max offset`}</th>
      <th scope="col" class="number" title=${say`Messages past the committed offset, as Apache's tools count them`}>${say`Lag`}</th></tr></thead>
    <tbody>${retriesLast.map((topic) => html`<tr key=${topic.topic} class="sum">
      <td colspan="2"><a href=${to('topics', topic.topic)}>${isRetry(topic.topic) ? say`Retries` : topic.topic}</a>
        ${group.lite?.topic === topic.topic && html`<span class="under">${say`Its page has the offsets in each lite topic.`}</span>`}
        ${topic.subscription && topic.subscription !== '*' && html` <code>${topic.subscription}</code>`}</td>
      <td></td><td class="wide"></td><td class="number"><${Lag} value=${topic.lag} /></td></tr>
      ${!isRetry(topic.topic) && group.queues.filter((queue) => queue.topic === topic.topic).map(queueRow)}`)}</tbody>
  </table>`;
}

/**
 * Shows the state that a consumer reports, and delivers a message directly to it.
 * @param {{group: string, client: string, isRemote: boolean, onClose: () => void}} props the clients of a remote cluster cannot be disconnected
 */
function Consumer({group, client, isRemote, onClose}) {
  const [loading] = useState(() => new AbortController());
  const {value, error} = useFresh(() => api.running(group, client, loading.signal), client);
  useEffect(() => () => loading.abort(), []);
  const [id, setId] = useState('');
  const [outcome, setOutcome] = useState('');
  const [isConfirming, setConfirming] = useState(false);
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    setOutcome('');
    run(async () => {
      const {consumed, result, remark, took_ms} = await api.consume(group, client, id.trim());
      setOutcome(consumed ? say`Consumed in ${took_ms} ms.` : say`Not consumed: ${[result, remark].filter(Boolean).join(', ')}`);
    });
  };
  const disconnect = () => {
    // The browser would hold this request back until the one for the same URL has ended, which takes long for a consumer that hangs.
    loading.abort();
    return api.disconnect(group, client);
  };
  if (isConfirming) {
    return html`<${Sure} title=${say`Disconnect consumer "${client}"?`} does=${say`Disconnect`} onClose=${onClose}
      work=${disconnect} done=${say`Disconnected consumer "${client}".`}>
      <p>${say`The broker closes the connection, as a network failure would. The client may reconnect by itself.`}</p><//>`;
  }
  return html`<${Dialog} title=${say`Consumer "${client}"`} onClose=${onClose}>
    <form class="fields" onSubmit=${submit}><label>${say`ID of a message to deliver to this consumer`}<input required spellcheck=${false} value=${id}
        onInput=${(/** @type {InputEvent} */ event) => setId(typed(event))} /></label>
      ${outcome && html`<p role="status">${outcome}</p>`}<${Problem} problem=${problem} />
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Deliver`}</button>
        ${!isRemote && html`<button type="button" class="plain danger" disabled=${busy} onClick=${() => setConfirming(true)}>${say`Disconnect`}</button>`}
        <button type="button" class="plain" onClick=${onClose}>${say`Close`}</button></p></form>
    ${!value ? html`<${Nothing} error=${error} />` : html`
      <ul>${value.queues.map((queue) => html`<li key=${`${queue.topic} ${queue.queue_id}`}>${
        say`${queue.topic} queue ${queue.queue_id}: ${count(queue.messages)} cached`}</li>`)}</ul>
      ${value.threads && html`<details><summary>${say`Thread stacks`}</summary><pre tabindex="0">${value.threads}</pre></details>`}
      <details><summary>${say`Settings`}</summary><pre tabindex="0">${Object.entries(value.properties).map(([name, value]) => `${name}=${value}`).join('\n')}</pre></details>`}<//>`;
}
