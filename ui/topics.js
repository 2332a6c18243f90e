// Topics: their list, and the page of one with its queues, who reads it, its settings and its messages.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {Browser} from './browser.js';
import {NothingYet} from './connect.js';
import {Doctor} from './doctor.js';
import {Lag} from './groups.js';
import {ago, brief, count, queueName, rate} from './format.js';
import {List, Quiet} from './list.js';
import {useFresh, useRate} from './live.js';
import {Badge, Dialog, html, Nothing, Online, Panel, Problem, Sure, typed, useAction} from './parts.js';
import {to} from './route.js';
import {Send} from './send.js';
import {say} from './words.js';

/** @import {Topic, TopicRequest} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

const TYPES = ['NORMAL', 'FIFO', 'DELAY', 'TRANSACTION', 'MIXED'];
/** @type {Record<string, string>} */
const TYPE_NAMES = {FIFO: say`fifo`, DELAY: say`delay`, TRANSACTION: say`transaction`, MIXED: say`mixed`};

/** @param {{filter: import('./list.js').Filter, live: Live}} props */
export function Topics({filter, live: {overview, rates}}) {
  const [making, setMaking] = useState(false);
  /** @type {import('./list.js').Column<Topic>[]} */
  const columns = [
    {label: say`Topic`, sort: 'name', cell: (topic) => html`<a href=${to('topics', topic.name)}>${topic.name}</a><${Marks} topic=${topic} />`},
    {label: say`Queues`, sort: 'write_queues', cell: (topic) => count(topic.write_queues), wide: true, title: say`Queues that producers write to`},
    // No further answer comes to say that the traffic has ended.
    {label: say`In/s`, sort: 'rate', title: say`Messages arriving per second`, cell: (topic) => html`<${Quiet} value=${rates.in && topic.rate} text=${rate} />`},
    {label: say`Messages`, sort: 'messages', title: say`Messages that can still be read`, cell: (topic) => html`<${Quiet} value=${topic.messages} text=${count} />`},
  ];
  return html`<${List} id="topics" title=${say`Topics`} load=${api.topics} name=${(/** @type {Topic} */ topic) => topic.name} columns=${columns} sort="name"
    filter=${filter} overview=${overview} noMatch=${say`No topic matches.`}
    empty=${html`<${NothingYet} overview=${overview} command="send my-topic hello">${say`No topics yet.`}<//>`}
    tools=${html`<button type="button" class="plain" onClick=${() => setMaking(true)}>${say`New topic`}</button>`}>
    ${making && html`<${Settings} onClose=${() => setMaking(false)} />`}
  <//>`;
}

/** @param {{topic: Topic}} props */
function Marks({topic}) {
  const permission = topic.readable ? (topic.writable ? '' : say`read only`) : topic.writable ? say`write only` : say`closed`;
  return [
    topic.kind === 'retry' && html`<${Badge} title=${say`Messages on their way back to a group`}>${say`retry`}<//>`,
    topic.kind === 'dead_letter' && html`<${Badge} tone="bad" title=${say`Messages a group gave up on`}>${say`dead letters`}<//>`,
    topic.kind === 'system' && html`<${Badge} title=${say`Belongs to the broker`}>${say`system`}<//>`,
    topic.message_type !== 'NORMAL' && html`<${Badge} tone="info">${TYPE_NAMES[topic.message_type] ?? topic.message_type.toLowerCase()}<//>`,
    topic.order && html`<${Badge} tone="info" title=${say`Keeps its order across brokers`}>${say`ordered`}<//>`,
    permission && html`<${Badge} tone="warn" title=${say`Its permissions say so`}>${permission}<//>`,
  ];
}

/** The page of one topic. @param {{name: string, query: URLSearchParams, live: Live}} props */
export function TopicPage({name, query, live: {overview, now}}) {
  const {value, error, again} = useFresh(() => api.topic(name), overview, name);
  const rateIn = rate(Math.max(0, useRate(value, value?.messages_in)));
  const rateOut = rate(Math.max(0, useRate(value, value?.messages_out)));
  const [open, setOpen] = useState('');
  const close = () => {
    setOpen('');
    again();
  };
  if (!value) return html`<${Panel} id="topic" title=${name}><${Nothing} error=${error} /><//>`;
  const isOwn = value.kind === 'normal';
  const button = (/** @type {string} */ what, /** @type {string} */ label) =>
    html`<button type="button" class="plain" onClick=${() => setOpen(what)}>${label}</button>`;
  return html`<div class="title"><h2>${name}</h2><${Marks} topic=${value} />
      <p class="choices">${isOwn && [button('send', say`Send a message`), button('settings', say`Settings`)]}
        ${value.kind !== 'system' && Boolean(value.messages) && !overview?.server.cluster && button('empty', say`Empty`)}
        ${value.kind !== 'system' && button('delete', say`Delete`)}</p></div>
    <${Problem} problem=${error ?? ''} />
    ${!overview?.server.cluster && html`<${Doctor} about=${name} />`}
    ${open === 'send' && html`<${Send} topic=${name} onClose=${close} />`}
    ${open === 'settings' && html`<${Settings} topic=${value} onClose=${close} />`}
    ${open === 'empty' && html`<${Sure} title=${say`Empty ${name}?`} does=${say`Empty`} onClose=${close} work=${() => api.emptyTopic(name)}>
      <p>${value.messages === 1 ? say`Its message is deleted.` : say`Its ${count(value.messages)} messages are deleted.`} ${say`Groups go on with what comes next.`}</p><//>`}
    ${open === 'delete' && html`<${Sure} title=${say`Delete ${name}?`} does=${say`Delete`} onClose=${close}
      work=${() => api.deleteTopic(name).then(() => { location.hash = to(''); })}>
      <p>${value.messages === 1 ? say`Its message goes with it.` : say`Its ${count(value.messages)} messages go with it.`}
        ${value.groups.length > 0 && say` So does what ${value.groups.map((group) => group.group).join(', ')} consumed of it.`}</p><//>`}
    <div class="panels">
      <${Panel} id="queues" title=${say`Queues`} tally=${value.messages_out === undefined ? say`${rateIn}/s in` : say`${rateIn}/s in, ${rateOut}/s out`}><table>
        <thead><tr><th scope="col">${say`Queue`}</th><th scope="col" class="number">${say`First`}</th>
          <th scope="col" class="number">${say`Next`}</th><th scope="col" class="number">${say`Messages`}</th>
          <th scope="col" class="number wide">${say`Latest`}</th></tr></thead>
        <tbody>${value.queues.map((queue) => html`<tr key=${queueName(queue)}>
          <td>${queueName(queue)}</td><td class="number">${brief(queue.min_offset)}</td>
          <td class="number">${brief(queue.max_offset)}</td><td class="number">${count(queue.messages)}</td>
          <td class="number wide">${ago(queue.last_stored_ms, now)}</td></tr>`)}</tbody>
      </table><//>
      <${Panel} id="readers" title=${say`Groups`} tally=${value.groups.length}>${value.groups.length === 0
        ? html`<${NothingYet} overview=${overview} command=${`consume '${name}' --group my-group`}>${say`No group reads this topic.`}<//>` : html`<table>
        <thead><tr><th scope="col">${say`Group`}</th><th scope="col" class="number">${say`Lag`}</th></tr></thead>
        <tbody>${value.groups.map((group) => html`<tr key=${group.group}>
          <td><${Online} online=${group.online} /><a href=${to('groups', group.group)}>${group.group}</a></td>
          <td class="number"><${Lag} lag=${group.lag} /></td></tr>`)}</tbody>
      </table>`}<//>
    </div>
    <${Browser} topic=${name} query=${query} page=${(/** @type {Record<string, string>} */ wish) => to('topics', name, wish)}
      overview=${overview} now=${now} />`;
}

/** How a topic is, or a new one is to be. @param {{topic?: Topic, onClose: () => void}} props */
function Settings({topic, onClose}) {
  const [name, setName] = useState('');
  const [wish, setWish] = useState({
    queues: topic?.write_queues ?? 4, message_type: topic?.message_type ?? 'NORMAL', readable: topic?.readable ?? true, writable: topic?.writable ?? true,
  });
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    run(async () => {
      if (!topic && await api.topic(name.trim()).then(({provisional}) => !provisional, () => false)) throw new Error(say`There is such a topic already.`);
      await api.putTopic(topic?.name ?? name.trim(), /** @type {TopicRequest} */ (wish));
      onClose();
      if (!topic) location.hash = to('topics', name.trim());
    });
  };
  const check = (/** @type {'readable' | 'writable'} */ of, /** @type {string} */ label) => html`<label class="toggle">
    <input type="checkbox" checked=${wish[of]} onChange=${() => setWish({...wish, [of]: !wish[of]})} /> <span>${label}</span></label>`;
  return html`<${Dialog} title=${topic ? say`Settings of ${topic.name}` : say`New topic`} onClose=${onClose}>
    <form class="fields" onSubmit=${submit}>
      ${!topic && html`<label>${say`Name`}<input required autocomplete="off" spellcheck=${false} value=${name}
        onInput=${(/** @type {InputEvent} */ event) => setName(typed(event))} /></label>`}
      <label>${say`Queues that producers write to`}<input type="number" min="1" max="1000" required value=${wish.queues}
        onInput=${(/** @type {InputEvent} */ event) => setWish({...wish, queues: Number(typed(event))})} /></label>
      <label>${say`Type of its messages, for 5.x clients`}<select value=${wish.message_type}
        onChange=${(/** @type {Event} */ event) => setWish({...wish, message_type: typed(event)})}>
        ${TYPES.map((type) => html`<option key=${type} value=${type}>${type}</option>`)}</select></label>
      <p>${check('readable', say`Consumers may read`)} ${check('writable', say`Producers may write`)}</p>
      <${Problem} problem=${problem} />
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${topic ? say`Save` : say`Make it`}</button>
        <button type="button" class="plain" onClick=${onClose}>${say`Cancel`}</button></p>
    </form><//>`;
}
