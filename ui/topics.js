// Topics: their list, and the page of one with its queues, consumer groups, history, settings and messages.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {Browser} from './browser.js';
import {History} from './chart.js';
import {NothingYet} from './connect.js';
import {useDialog} from './dialog-link.js';
import {Doctor} from './doctor.js';
import {ago, brief, count, queueName, rate} from './format.js';
import {GroupHealth, Lag} from './health.js';
import {List, Quiet} from './list.js';
import {useFresh, useRate} from './live.js';
import {onDemand} from './on-demand.js';
import {Badge, Dialog, html, Nothing, Panel, Problem, report, Sure, typed, useAction} from './parts.js';
import {to} from './route.js';
import {Send} from './send.js';
import {seesCluster} from './session.js';
import {NewRows, useSteady} from './steady.js';
import {say} from './words.js';

/** @import {DeletedTopic, Overview, Reader, Topic, TopicRequest} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** @type {Record<string, string>} */
const TYPES = {NORMAL: say`Normal`, FIFO: say`FIFO`, DELAY: say`Delay`, TRANSACTION: say`Transaction`, PRIORITY: say`Priority`, LITE: say`Lite`,
  MIXED: say`Mixed`};

const LiteTopics = onDemand(async () => (await import('./on-demand/lite-topics.js')).LiteTopicsPanel);

/** @param {{filter: import('./list.js').Filter, live: Live}} props */
export function Topics({filter, live: {overview, rates, now}}) {
  const [isCreating, setCreating] = useState(false);
  /** topics.css hides some by position in a narrow panel. @type {import('./list.js').Column<Topic>[]} */
  const columns = [
    {label: say`Topic`, sort: 'name', cell: (topic) => html`<a href=${to('topics', topic.name)}>${topic.name}</a><${Marks} topic=${topic} inList />`},
    {label: say`Type`, text: true, wide: true, cell: (topic) => html`<${Type} topic=${topic} />`},
    {label: say`Groups`, sort: 'group_count', text: true, wide: true, cell: (topic) => html`<${GroupLinks} topic=${topic} />`},
    {label: say`Queues`, sort: 'write_queues', cell: (topic) => count(topic.write_queues), wide: true, title: say`Write queues`},
    {label: say`Lag`, sort: 'lag', title: say`The largest lag among the topic's consumer groups`,
      cell: (topic) => html`<${Lag} value=${topic.lag} unknown=${topic.group_count ? say`Unknown` : say`No consumer groups`} />`},
    // No further response arrives to say that the traffic has ended.
    {label: say`In/s`, sort: 'rate', wide: true, title: say`Messages stored per second`, cell: (topic) => html`<${Quiet} value=${seesCluster(overview) ? rates.in && topic.rate : topic.rate} text=${rate} />`},
    {label: say`Messages`, sort: 'messages', title: say`Messages that are still stored`, cell: (topic) => html`<${Quiet} value=${topic.messages} text=${count} />`},
    {label: say`Last message`, sort: 'last_stored_ms', wide: true, cell: (topic) => html`<${LastMessage} of=${topic} now=${now} />`},
  ];
  // The dialog is outside the list, which is drawn anew when it becomes empty or fails.
  return html`<${List} id="topics" title=${say`Topics`} load=${api.topics} name=${(/** @type {Topic} */ topic) => topic.name} columns=${columns} sort="name"
      filter=${filter} overview=${overview} noMatch=${say`No topics match.`}
      empty=${html`<${NothingYet} overview=${overview} command="send my-topic hello">${say`No topics yet.`}<//>`}
      tools=${html`<button type="button" class="plain" onClick=${() => setCreating(true)}>${say`Create topic`}</button>`} />
    ${isCreating && html`<${Settings} onClose=${() => setCreating(false)} />`}`;
}

/** @param {{of: {messages: number | null, last_stored_ms: number | null}, now: number}} props a topic or a queue */
const LastMessage = ({of: {messages, last_stored_ms}, now}) =>
  (messages !== 0 && last_stored_ms !== null ? ago(last_stored_ms, now) : html`<span class="quiet">${messages === 0 ? say`none` : say`unknown`}</span>`);

/** @param {{topic: Topic}} props */
function GroupLinks({topic: {group_count, first_groups}}) {
  if (!group_count) return html`<span class="quiet">${say`none`}</span>`;
  return html`<span class="group-links">${group_count > 1 && html`<span class="quiet">${count(group_count)}: </span>`}${
    first_groups.map((group, at) => html`${at > 0 && ', '}<a href=${to('groups', group)}>${group}</a>`)}${group_count > first_groups.length && ', …'}</span>`;
}

/** @param {{topic: Topic, small?: boolean}} props `small` shows it on narrow screens only */
function Type({topic: {kind, message_type}, small}) {
  const [label, tone, title] = {
    normal: [TYPES[message_type] ?? message_type, message_type === 'NORMAL' ? '' : 'info', say`Message type`],
    retry: [say`Retry`, '', say`Failed messages that a consumer group retries`],
    dead_letter: [say`DLQ`, 'bad', say`A consumer group's dead-letter queue`],
    system: [say`System`, '', say`Used by the broker itself`],
  }[kind];
  return html`<${Badge} tone=${tone} title=${title} small=${small}>${label}<//>`;
}

/** @param {{topic: Topic, inList?: boolean}} props a list has a column for the type, except on narrow screens */
function Marks({topic, inList = false}) {
  const permission = topic.readable ? (topic.writable ? '' : say`read-only`) : topic.writable ? say`write-only` : say`no access`;
  const isPlain = topic.kind === 'normal' && topic.message_type === 'NORMAL';
  return [
    !(inList && isPlain) && html`<${Type} topic=${topic} small=${inList} />`,
    topic.order && html`<${Badge} tone="info" title=${say`Messages stay ordered across brokers`}>${say`ordered`}<//>`,
    topic.compacted && html`<${Badge} tone="info" title=${say`Compaction keeps only the newest message of each key`}>${say`compacted`}<//>`,
    permission && html`<${Badge} tone="warn" title=${say`Topic permission`}>${permission}<//>`,
  ];
}

/** The page of one topic. @param {{name: string, query: URLSearchParams, live: Live}} props */
export function TopicPage({name, query, live: {overview, now}}) {
  const {value, error, again} = useFresh(() => api.topic(name), overview, name);
  const rateIn = rate(Math.max(0, useRate(value, value?.messages_in)));
  const rateOut = rate(Math.max(0, useRate(value, value?.messages_out)));
  const {dialog, open, close: closeDialog} = useDialog(['send', 'settings']);
  const close = () => {
    closeDialog();
    again();
  };
  if (!value) return html`<${Panel} id="topic" title=${name}><${Nothing} error=${error} /><//>`;
  const [isSystem, isRemote] = [value.kind === 'system', Boolean(overview?.server.cluster)];
  const losses = html`<p>${value.messages === null ? say`All its messages will be deleted.`
    : value.messages === 1 ? say`1 message will be deleted.` : say`${count(value.messages)} messages will be deleted.`} ${say`This cannot be undone.`}</p>`;
  // Buttons are disabled instead of hidden, so that traffic never moves one under the pointer.
  return html`<div class="title"><h2>${name}</h2><${Marks} topic=${value} />
      <p class="choices">${value.kind === 'normal' && html`<button type="button" class="plain" onClick=${() => open('send')}>${say`Send a message`}</button>
          <button type="button" class="plain" onClick=${() => open('settings')}>${say`Settings`}</button>`}
        ${!isSystem && !isRemote && html`<button type="button" class="plain danger" disabled=${!value.messages} onClick=${() => open('empty')}>${say`Empty topic`}</button>`}
        ${!isSystem && html`<button type="button" class="plain danger" onClick=${() => open('delete')}>${say`Delete topic`}</button>`}</p></div>
    <${Problem} problem=${error ?? ''} />
    ${!isRemote && html`<${Doctor} topic=${name} />`}
    ${dialog.open === 'send' && html`<${Send} topic=${name} onClose=${close} />`}
    ${dialog.open === 'settings' && html`<${Settings} topic=${value} proposed=${dialog} onClose=${close} />`}
    ${dialog.open === 'empty' && html`<${Sure} title=${say`Empty topic "${name}"?`} does=${say`Empty topic`} onClose=${close} work=${() => api.emptyTopic(name)}
      done=${(/** @type {DeletedTopic} */ {messages}) => (messages === 1 ? say`Deleted 1 message from topic "${name}".` : say`Deleted ${count(messages)} messages from topic "${name}".`)}>
      ${losses}<p>${say`Consumer groups continue with the next new message.`}</p><//>`}
    ${dialog.open === 'delete' && html`<${Sure} title=${say`Delete topic "${name}"?`} does=${say`Delete topic`} onClose=${close}
      work=${() => api.deleteTopic(name).then(() => { location.hash = to('topics'); })} done=${say`Deleted topic "${name}".`}>
      ${losses}${value.groups.length > 0 && html`<p>${say`These consumer groups lose their offsets in the topic: ${value.groups.map(({group}) => group).join(', ')}`}</p>`}<//>`}
    <div class="panels">
      <${Panel} id="queues" title=${say`Queues`} tally=${value.messages_out === undefined ? say`${rateIn}/s in` : say`${rateIn}/s in, ${rateOut}/s out`}><table>
        <thead><tr><th scope="col">${say`Queue`}</th><th scope="col" class="number">${say`Min offset`}</th>
          <th scope="col" class="number">${say`Max offset`}</th><th scope="col" class="number">${say`Messages`}</th>
          <th scope="col" class="number wide">${say`Last message`}</th></tr></thead>
        <tbody>${value.queues.map((queue) => html`<tr key=${queueName(queue)}>
          <td>${queueName(queue)}</td><td class="number">${brief(queue.min_offset)}</td>
          <td class="number">${brief(queue.max_offset)}</td><td class="number">${count(queue.messages)}</td>
          <td class="number wide"><${LastMessage} of=${queue} now=${now} /></td></tr>`)}</tbody>
      </table><//>
      <${Readers} topic=${name} readers=${value.groups} overview=${overview} />
    </div>
    ${value.lite_parent && html`<${LiteTopics} topic=${name} overview=${overview} now=${now} />`}
    <${History} topic=${name} />
    <${Browser} topic=${name} query=${query} page=${(/** @type {Record<string, string>} */ wish) => to('topics', name, wish)}
      overview=${overview} now=${now} />`;
}

/** The consumer groups of a topic. @param {{topic: string, readers: Reader[], overview: Overview | null}} props */
function Readers({topic, readers, overview}) {
  const steady = useSteady(readers, ({group}) => group);
  return html`<${Panel} id="readers" title=${say`Consumer groups`} tally=${readers.length}>${steady.rows.length === 0
    ? html`<${NothingYet} overview=${overview} command=${`consume '${topic}' --group my-group`}>${say`No consumer group subscribes to this topic.`}<//>`
    : html`<div ...${steady.props}><${NewRows} count=${steady.added} onClick=${steady.release} /><table>
      <thead><tr><th scope="col">${say`Group`}</th><th scope="col">${say`Health`}</th><th scope="col" class="number">${say`Lag`}</th></tr></thead>
      <tbody>${steady.rows.map((reader) => html`<tr key=${reader.group} class=${steady.isGone(reader) ? 'gone' : undefined}>
        <td><a href=${to('groups', reader.group)}>${reader.group}</a></td><td><${GroupHealth} group=${reader} /></td>
        <td class="number"><${Lag} value=${reader.lag} /></td></tr>`)}</tbody></table></div>`}<//>`;
}

/** Changes a topic, or creates one. @param {{topic?: Topic, proposed?: Record<string, string>, onClose: () => void}} props `proposed` comes from a link */
function Settings({topic, proposed = {}, onClose}) {
  const [name, setName] = useState('');
  // Kept as text, so that a field can be empty while the user types.
  const [queues, setQueues] = useState(proposed.queues ?? `${topic?.write_queues ?? 4}`);
  const [type, setType] = useState(Object.hasOwn(TYPES, proposed.type) ? proposed.type : topic?.message_type ?? 'NORMAL');
  const [readable, setReadable] = useState(topic?.readable ?? true);
  const [writable, setWritable] = useState(topic?.writable ?? true);
  const [compacted, setCompacted] = useState(false);
  const [minutes, setMinutes] = useState(`${topic?.lite_expiration_minutes ?? 0}`);
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const target = topic?.name ?? name.trim();
    run(async () => {
      if (!topic && await api.topic(target).then(({provisional}) => !provisional, () => false)) throw new Error(say`Topic "${target}" already exists.`);
      await api.putTopic(target, /** @type {TopicRequest} */ ({
        queues: Number(queues), message_type: type, readable, writable, compacted: compacted || undefined,
        lite_expiration_minutes: type === 'LITE' ? Number(minutes) : undefined,
      }));
      onClose();
      report(topic ? say`Saved the settings of topic "${target}".` : say`Created topic "${target}".`);
      if (!topic) location.hash = to('topics', target);
    });
  };
  const check = (/** @type {string} */ label, /** @type {boolean} */ isOn, /** @type {(isOn: boolean) => void} */ set) => html`<label class="toggle">
    <input type="checkbox" checked=${isOn} onChange=${() => set(!isOn)} /> <span>${label}</span></label>`;
  return html`<${Dialog} title=${topic ? say`Settings of topic "${topic.name}"` : say`Create topic`} onClose=${onClose}>
    <form class="fields" onSubmit=${submit}>
      ${!topic && html`<label>${say`Name`}<input required autocomplete="off" spellcheck=${false} value=${name}
        onInput=${(/** @type {InputEvent} */ event) => setName(typed(event))} /></label>`}
      <label>${type === 'PRIORITY' ? say`Write queues (priority levels)` : say`Write queues`}<input type="number" min="1" max="1000" required value=${queues}
        onInput=${(/** @type {InputEvent} */ event) => setQueues(typed(event))} /></label>
      <label>${say`Message type (for 5.x clients)`}<select value=${type} onChange=${(/** @type {Event} */ event) => setType(typed(event))}>
        ${Object.keys(TYPES).map((one) => html`<option key=${one} value=${one}>${one}</option>`)}</select></label>
      ${type === 'LITE' && html`<label>${say`Minutes until an unused lite topic expires (0: never)`}<input type="number" min="0" max="43200" required
        value=${minutes} onInput=${(/** @type {InputEvent} */ event) => setMinutes(typed(event))} /></label>`}
      ${!topic && html`<p>${check(say`Compacted (keeps the newest message of each key)`, compacted, setCompacted)}</p>`}
      <p>${check(say`Consumers can read`, readable, setReadable)} ${check(say`Producers can write`, writable, setWritable)}</p>
      <${Problem} problem=${problem} />
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${topic ? say`Save` : say`Create`}</button>
        <button type="button" class="plain" onClick=${onClose}>${say`Cancel`}</button></p>
    </form><//>`;
}
