// Consumer groups: their list, and the page of one with its progress, its members, and where it is to go on.

import {useEffect, useState} from 'preact/hooks';
import * as api from './api.js';
import {NothingYet} from './connect.js';
import {Doctor} from './doctor.js';
import {ago, brief, clientKind, count, heldBy, queueName, rate, span} from './format.js';
import {List, Quiet} from './list.js';
import {useFresh, useRate} from './live.js';
import {Badge, Dialog, html, Nothing, Online, Panel, Problem, Sure, typed, useAction} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {Group, GroupDetail, GroupMember, GroupQueue, MovedOffset, QueueLock, ResetOffsetsRequest} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** Lag from which it is shown in red, not just in amber. */
const MUCH_LAG = 1000;

const isRetry = (/** @type {string} */ topic) => topic.startsWith('%RETRY%');

/** @param {{lag: number | null}} props null is not known here: broadcasting clients keep their own offsets */
export function Lag({lag}) {
  if (lag === null) return html`<span class="quiet" title=${say`Each client keeps its own offsets`}>–</span>`;
  const tone = lag === 0 ? 'quiet' : lag < MUCH_LAG ? 'lag some' : 'lag much';
  return html`<span class=${tone}>${count(lag)}</span>`;
}

/** @param {{filter: import('./list.js').Filter, live: Live}} props */
export function Groups({filter, live: {overview, rates}}) {
  /** @type {import('./list.js').Column<Group>[]} */
  const columns = [
    {label: say`Group`, sort: 'name',
      cell: (group) => html`<${Online} online=${group.online} /><a href=${to('groups', group.name)}>${group.name}</a><${Marks} group=${group} />`},
    {label: say`Clients`, sort: 'members', wide: true,
      cell: (group) => (group.members ? count(group.members) : html`<span class="quiet">${say`offline`}</span>`)},
    {label: say`Out/s`, sort: 'rate', wide: true,
      cell: (group) => html`<${Quiet} value=${group.messages_out === undefined ? null : rates.out && group.rate} text=${rate} />`},
    {label: say`Outstanding`, sort: 'outstanding',
      title: say`Messages that the group has yet to finish: not consumed, in flight, or waiting for a retry`,
      cell: (group) => html`<${Lag} lag=${group.outstanding ?? group.lag} />${parts(group).length > 0 && html`<span class="under">${parts(group).join(', ')}</span>`}`},
  ];
  return html`<${List} id="groups" title=${say`Consumer groups`} load=${api.groups} name=${(/** @type {Group} */ group) => group.name} columns=${columns}
    sort="outstanding" filter=${filter} overview=${overview} noMatch=${say`No group matches.`}
    empty=${html`<${NothingYet} overview=${overview} command="consume my-topic --group my-group">${say`No consumer has been here yet.`}<//>`} />`;
}

/** Says what of a group's outstanding messages is more than a plain lag. @param {Group} group */
const parts = ({in_flight, retrying, delayed}) => [
  Boolean(in_flight) && say`${brief(in_flight)} in flight`,
  Boolean(retrying) && say`${brief(retrying)} to retry`,
  Boolean(delayed) && say`${brief(delayed)} waiting for a retry`,
].filter(Boolean);

/** @param {{group: Group, alone?: boolean}} props `alone`: without the topics */
function Marks({group, alone}) {
  const topics = group.topics.filter((topic) => topic.kind === 'normal').map((topic) => topic.topic);
  return html`${group.system && html`<${Badge}>${say`system`}<//>`}
    ${group.message_model === 'BROADCASTING' && html`<${Badge} tone="info" title=${say`Every client gets every message`}>${say`broadcasting`}<//>`}
    ${!group.online && html`<${Badge} small=${!alone}>${say`offline`}<//>`}
    ${Boolean(group.dead_letters) && html`<${Badge} tone="bad" title=${say`Dead letters that were neither sent again nor set aside`}>${say`${brief(group.dead_letters)} dead`}<//>`}
    ${!alone && topics.length > 0 && html`<span class="under">${topics.slice(0, 3).join(', ')}${topics.length > 3 && say` and ${topics.length - 3} more`}</span>`}`;
}

/** The page of one group. @param {{name: string, live: Live}} props */
export function GroupPage({name, live: {overview, now}}) {
  const {value, error, again} = useFresh(() => api.group(name), overview, name, 'clients');
  const locks = useFresh(() => api.locks(overview), overview, '', 'clients');
  const pace = useRate(value, value?.messages_out);
  // A remote cluster tells only the lag.
  const outstanding = value?.outstanding ?? value?.lag ?? null;
  const trend = -useRate(value, outstanding);
  const [open, setOpen] = useState('');
  const [undo, setUndo] = useState(/** @type {ResetOffsetsRequest | null} */ (null));
  const {busy, problem, run} = useAction();
  if (!value) return html`<${Panel} id="group" title=${name}><${Nothing} error=${error} /><//>`;
  const close = () => {
    setOpen('');
    again();
  };
  const back = () => run(async () => {
    if (undo) await api.moveOffsets(name, undo);
    setUndo(null);
    again();
  });
  const canMove = outstanding !== null && value.topics.length > 0;
  const left = parts(value);
  if (pace > 0) left.push(say`${rate(pace)}/s out`);
  if (outstanding && trend >= 1) left.push(say`done in ${span((outstanding / trend) * 1000)} at this pace`);
  if (outstanding && trend <= -1) left.push(say`${rate(-trend)} more each second`);
  const wishes = new Set(value.clients.flatMap(({subscriptions}) => subscriptions ?? []));
  return html`<div class="title"><${Online} online=${value.online} /><h2>${name}</h2><${Marks} group=${value} alone />
      <p class="choices">${canMove && html`<button type="button" class="plain" onClick=${() => setOpen('move')}>${say`Reset offsets`}</button>`}
        ${Boolean(value.dead_letters) && html`<a class="plain" href=${to('letters', name)}>${say`Dead letters`}</a>`}
        ${!overview?.server.cluster && !value.system && html`<button type="button" class="plain" onClick=${() => setOpen('copy')}>${say`Copy`}</button>`}
        ${!value.online && html`<button type="button" class="plain" onClick=${() => setOpen('delete')}>${say`Delete`}</button>`}</p></div>
    ${open === 'move' && html`<${Move} group=${value} onClose=${close} onMoved=${setUndo} />`}
    ${open === 'copy' && html`<${CopyGroup} group=${name} onClose=${close} />`}
    ${open === 'delete' && html`<${Sure} title=${say`Delete ${name}?`} does=${say`Delete`} onClose=${close}
      work=${() => api.deleteGroup(name).then(() => { location.hash = to(''); })}>
      <p>${say`What it has consumed is forgotten: if it comes back, it is a new group.`}</p><//>`}
    ${value.clients.some((client) => client.client_id === open) && html`<${Client} group=${name} client=${open} outside=${!!overview?.server.cluster} onClose=${close} />`}
    ${undo && html`<p class="banner good" role="status">${say`The offsets in ${undo.topic} were reset.`}
      <button type="button" class="plain" disabled=${busy} onClick=${back}>${say`Undo`}</button></p>`}
    <${Problem} problem=${problem || (error ?? '')} />
    ${!overview?.server.cluster && html`<${Doctor} about=${name} />`}
    <div class="panels">
      <${Panel} id="progress" title=${say`Progress`} tally=${outstanding !== null && (left.length > 0
        ? say`${count(outstanding)} outstanding, ${left.join(', ')}` : say`${count(outstanding)} outstanding`)}><${Progress} group=${value} locks=${locks.value ?? []} now=${now} /><//>
      <${Panel} id="clients" title=${say`Clients`} tally=${value.clients.length}>${value.clients.length === 0
        ? html`<${Nothing}>${say`None is connected.`}<//>` : html`${wishes.size > 1 && html`<p class="inside">${say`They do not subscribe to the same, so messages get lost.`}</p>`}<table>
        <thead><tr><th scope="col">${say`Client`}</th><th scope="col" class="number">${say`Heard`}</th></tr></thead>
        <tbody>${value.clients.map((client) => html`<tr key=${client.client_id + client.address}>
          <td><button type="button" class="link" onClick=${() => setOpen(client.client_id)}>${client.client_id}</button><span class="under">${clientKind(client)}</span>
            <${Reads} member=${client} />
            ${wishes.size > 1 && client.subscriptions && html`<${Badge} tone="bad">${client.subscriptions}<//>`}</td>
          <td class="number">${ago(client.last_heard_ms, now)}</td></tr>`)}</tbody>
      </table>`}<//>
    </div>`;
}

/** The queues from which a member last got messages; brokers elsewhere do not tell. @param {{member: GroupMember}} props */
function Reads({member: {pops, last_read}}) {
  if (!last_read) return null;
  const lines = Object.entries(last_read).map(([topic, ids]) => {
    const name = isRetry(topic) ? say`retries` : topic;
    return ids.length === 1 ? say`last read ${name}, queue ${ids[0]}` : say`last read ${name}, queues ${ids.join(', ')}`;
  });
  if (lines.length === 0) lines.push(say`no queue known from recent deliveries`);
  if (pops) lines.unshift(say`pops, so it can share queues with others`);
  return lines.map((line) => html`<span class="under">${line}</span>`);
}

/** Asks for the name of a group that goes on where this one does. @param {{group: string, onClose: () => void}} props */
function CopyGroup({group, onClose}) {
  const [name, setName] = useState('');
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    run(() => api.cloneGroup(group, name.trim()).then(() => { location.hash = to('groups', name.trim()); }));
  };
  return html`<${Dialog} title=${say`A group that goes on where ${group} does`} onClose=${onClose}><form class="fields" onSubmit=${submit}>
    <label>${say`Name`}<input required autocomplete="off" spellcheck=${false} value=${name} onInput=${(/** @type {InputEvent} */ event) => setName(typed(event))} /></label>
    <${Problem} problem=${problem} />
    <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Make it`}</button>
      <button type="button" class="plain" onClick=${onClose}>${say`Cancel`}</button></p></form><//>`;
}

/** @param {{group: GroupDetail, locks: QueueLock[], now: number}} props */
function Progress({group, locks, now}) {
  const held = (/** @type {GroupQueue} */ {topic, queue_id}) => {
    const lock = locks.find((lock) => lock.group === group.name && lock.topic === topic && lock.queue_id === queue_id);
    return lock && heldBy(lock, now);
  };
  if (group.topics.length === 0) return html`<${Nothing}>${say`Subscribes to nothing.`}<//>`;
  return html`<table class="progress">
    <thead><tr><th scope="col">${say`Topic`}</th><th scope="col" class="number">${say`Queue`}</th>
      <th scope="col" class="number">${say`Committed`}</th><th scope="col" class="number wide">${say`Next`}</th>
      <th scope="col" class="number" title=${say`Messages after the committed offset, as Apache's tools show it`}>${say`Lag`}</th></tr></thead>
    <tbody>${group.topics.map((topic) => html`<tr key=${topic.topic} class="sum">
      <td colspan="2">${isRetry(topic.topic) ? say`retries` : html`<a href=${to('topics', topic.topic)}>${topic.topic}</a>`}
        ${topic.subscription && topic.subscription !== '*' && html` <code>${topic.subscription}</code>`}</td>
      <td></td><td class="wide"></td><td class="number"><${Lag} lag=${topic.lag} /></td></tr>
      ${isRetry(topic.topic) ? null : group.queues.filter((queue) => queue.topic === topic.topic).map((queue) => html`<tr
        key=${`${topic.topic} ${queueName(queue)}`}><td class="quiet">${held(queue)}
          ${queue.waiting && html` <a href=${to('messages', queue.waiting.id)}>${say`the next one waits for ${span(now - queue.waiting.stored_ms)}`}</a>`}</td><td class="number">${queueName(queue)}</td>
        <td class="number">${queue.committed === null ? '–' : brief(queue.committed)}</td>
        <td class="number wide">${brief(queue.max_offset)}</td>
        <td class="number"><${Lag} lag=${queue.lag} /></td></tr>`)}`)}</tbody>
  </table>`;
}

/** What a consumer says of itself, and whether it can consume a certain message. */
/** @param {{group: string, client: string, outside: boolean, onClose: () => void}} props `outside`: brokers elsewhere disconnect nobody */
function Client({group, client, outside, onClose}) {
  const {value, error} = useFresh(() => api.running(group, client), client);
  const [id, setId] = useState('');
  const [told, setTold] = useState('');
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    setTold('');
    run(async () => {
      const {consumed, result, remark, took_ms} = await api.consume(group, client, id.trim());
      setTold(consumed ? say`Consumed in ${took_ms} ms.` : say`Not consumed: ${[result, remark].filter(Boolean).join(', ')}`);
    });
  };
  return html`<${Dialog} title=${client} onClose=${onClose}>
    <form class="fields" onSubmit=${submit}><label>${say`Have it consume a message, by its id`}<input required spellcheck=${false} value=${id}
        onInput=${(/** @type {InputEvent} */ event) => setId(typed(event))} /></label>
      ${told && html`<p role="status">${told}</p>`}<${Problem} problem=${problem} />
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Consume it`}</button>
        ${!outside && html`<button type="button" class="plain" disabled=${busy} title=${say`As a broken network would; it may come back by itself`}
          onClick=${() => run(() => api.disconnect(group, client).then(onClose))}>${say`Disconnect it`}</button>`}
        <button type="button" class="plain" onClick=${onClose}>${say`Close`}</button></p></form>
    ${!value ? html`<${Nothing} error=${error} />` : html`
      <ul>${value.queues.map((queue) => html`<li key=${`${queue.topic} ${queue.queue_id}`}>${
        say`${queue.topic}, queue ${queue.queue_id}: has ${count(queue.messages)} messages`}</li>`)}</ul>
      ${value.threads && html`<details><summary>${say`Its threads`}</summary><pre tabindex="0">${value.threads}</pre></details>`}
      <details><summary>${say`Settings`}</summary><pre tabindex="0">${Object.entries(value.properties).map(([name, value]) => `${name}=${value}`).join('\n')}</pre></details>`}<//>`;
}

/** Asks where a group is to go on, and shows beforehand what that means. */
/** @param {{group: GroupDetail, onClose: () => void, onMoved: (undo: ResetOffsetsRequest) => void}} props */
function Move({group, onClose, onMoved}) {
  const [topic, setTopic] = useState((group.topics.find(({kind}) => kind !== 'retry') ?? group.topics[0]).topic);
  const [queue, setQueue] = useState('');
  const [where, setWhere] = useState('begin');
  const [time, setTime] = useState('');
  const [offset, setOffset] = useState('');
  const [queues, setQueues] = useState(/** @type {MovedOffset[] | null} */ (null));
  const {busy, problem, run} = useAction();
  const to = where === 'time' ? time && new Date(time).toISOString() : where === 'offset' ? offset : where;
  const meant = group.queues.filter((one) => one.topic === topic && (queue === '' || one.queue_id === Number(queue)));
  const wish = where === 'offset' ? {topic, offsets: Object.fromEntries(meant.map((one) => [queueName(one), Number(offset)]))}
    : {topic, to, queue_id: queue === '' ? undefined : Number(queue)};
  useEffect(() => {
    let isMeant = true;
    setQueues(null);
    if (to) run(() => api.moveOffsets(group.name, {...wish, dry_run: true})).then((seen) => { if (isMeant) setQueues(seen?.queues ?? null); });
    return () => { isMeant = false; };
  }, [topic, queue, to]);
  /** A group goes on at the first message of a queue that it has not read. @param {MovedOffset} queue */
  const former = (queue) =>
    queue.before ?? group.queues.find((other) => other.topic === topic && queueName(other) === queueName(queue))?.min_offset ?? 0;
  const move = () => run(async () => {
    const moved = await api.moveOffsets(group.name, wish);
    onMoved({topic, offsets: Object.fromEntries(moved.queues.map((queue) => [queueName(queue), former(queue)]))});
    onClose();
  });
  const sum = (/** @type {(by: number) => number} */ of) => (queues ?? []).reduce((all, queue) => all + of(queue.after - former(queue)), 0);
  const [again, skipped] = [sum((by) => Math.max(0, -by)), sum((by) => Math.max(0, by))];
  const choice = (/** @type {string} */ value, /** @type {string} */ label) => html`<label class="toggle"><input type="radio" name="where"
    checked=${where === value} onChange=${() => setWhere(value)} /> <span>${label}</span></label>`;
  return html`<${Dialog} title=${say`Where is ${group.name} to go on?`} onClose=${onClose}><div class="fields">
    <label>${say`Topic`}<select value=${topic} onChange=${(/** @type {Event} */ event) => { setTopic(typed(event)); setQueue(''); }}>
      ${group.topics.map((one) => html`<option key=${one.topic} value=${one.topic}>${one.topic}</option>`)}</select></label>
    <label>${say`Queue`}<select value=${queue} onChange=${(/** @type {Event} */ event) => setQueue(typed(event))}><option value="">${say`all`}</option>
      ${[...new Set(group.queues.filter((one) => one.topic === topic).map((one) => one.queue_id))].map((id) => html`<option key=${id} value=${id}>${id}</option>`)}</select></label>
    <p class="column">${choice('begin', say`At the first message`)} ${choice('end', say`After the last message`)} ${choice('time', say`At the first message stored from then on`)}
      ${choice('offset', say`At an offset`)}</p>
    ${where === 'offset' && html`<label>${say`Offset`}<input type="number" min="0" value=${offset}
      onInput=${(/** @type {InputEvent} */ event) => setOffset(typed(event))} /></label>`}
    ${where === 'time' && html`<label>${say`Time`}<input type="datetime-local" step="1" value=${time}
      onInput=${(/** @type {InputEvent} */ event) => setTime(typed(event))} /></label>`}
    ${queues && html`<p role="status">${again === 1 ? say`1 message comes again. ` : again > 0 && say`${count(again)} messages come again. `}
      ${skipped === 1 ? say`1 message is skipped. ` : skipped > 0 && say`${count(skipped)} messages are skipped. `}
      ${again + skipped === 0 && say`The group stays where it is.`}</p>`}
    <${Problem} problem=${problem} />
    <p class="choices"><button type="button" class="plain main-choice" disabled=${busy || !queues} onClick=${move}>${say`Go on there`}</button>
      <button type="button" class="plain" onClick=${onClose}>${say`Cancel`}</button></p></div><//>`;
}
