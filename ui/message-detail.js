// The detail of one message: its state for each consumer group, its timeline, its body and its properties.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {Body} from './body.js';
import {Compare} from './compare.js';
import {clientAddress} from './connect.js';
import {clock, count, queueName} from './format.js';
import {useFresh} from './live.js';
import {nameOf} from './message-table.js';
import {Copy, Facts, html, Nothing, Panel, Problem, Tabs} from './parts.js';
import {to} from './route.js';
import {ApiLink} from './session.js';
import {ownProperties, Send} from './send.js';
import {GroupStates, State, Steps} from './timeline.js';
import {say} from './words.js';

/** @import {Message, MessageWithTimeline, Overview} from './api-types.js' */

const button = (/** @type {string} */ sign, /** @type {string} */ label, /** @type {string} */ key, /** @type {() => void} */ click) =>
  html`<button type="button" class="plain" aria-label=${label} title=${`${label} (${key})`} onClick=${click}>${sign}</button>`;

/**
 * @param {{id: string, other: string, link: import('./message-search.js').Link, onStep: (by: number) => void, onClose: () => void,
 *   overview: Overview | null, now: number}} props `other` is the ID of the message to compare with; `onStep` opens a neighbor in the list
 */
export function MessageDetail({id, other, link, onStep, onClose, overview, now}) {
  const {value, error} = useFresh(() => api.message(id), overview, id);
  const [copied, setCopied] = useState(/** @type {Message | null} */ (null));
  return html`<section class="detail" aria-label=${say`Message details`}>
    <div class="detail-head"><h2 title=${value ? nameOf(value) : id}>${value ? nameOf(value) : id}</h2>${value && html`<${State} state=${value.state} />`}
      <p class="choices"><button type="button" class="plain" disabled=${!value} onClick=${() => setCopied(value)}>${say`Send a copy`}</button>
        ${button('↑', say`Previous message`, 'k', () => onStep(-1))}${button('↓', say`Next message`, 'j', () => onStep(1))}
        ${button('✕', say`Close details`, 'Esc', onClose)}</p></div>
    ${copied && html`<${Send} topic=${copied.topic} message=${copied} onClose=${() => setCopied(null)} />`}
    ${value ? html`<div class="detail-parts" key=${id}><${Problem} problem=${error ?? ''} /><${Parts} message=${value} overview=${overview} now=${now} />
      <${Compare} message=${value} other=${other} onOther=${(/** @type {string} */ text) => { location.hash = link({with: text}); }} /></div>`
      : html`<${Nothing} error=${error} />`}</section>`;
}

/** @param {{message: MessageWithTimeline, overview: Overview | null, now: number}} props */
function Parts({message, overview, now}) {
  const {id, topic, tag, keys, groups, timeline, state} = message;
  const last = timeline.at(-1)?.what ?? '';
  const has = (/** @type {string} */ kind) => timeline.some(({what}) => what === kind);
  const noGroups = state === 'rolled_back' ? say`The transaction was rolled back, so no group receives this message.`
    : state === 'unknown' && ['half', 'checked', 'delayed'].includes(last) ? say`It is unknown whether this message has reached its topic.`
    : ['half', 'checked'].includes(last) ? say`No group receives this message until its transaction is committed.`
    : last === 'given up' ? say`The transaction was discarded after its last check, so no group receives this message.`
    : has('stored') || !['delayed', 'delay canceled'].includes(last) ? say`No consumer group subscribes to topic "${topic}".`
    : has('delay canceled') && timeline.every(({due_ms}) => due_ms === null) ? say`This delayed message was recalled or canceled, so no group receives it.`
      : say`This delayed message has not been delivered to its topic.`;
  return html`<${Panel} id="consumers" title=${say`Consumer groups`}>
      ${groups?.length ? html`<${GroupStates} groups=${groups} steps=${timeline} now=${now} />` : html`<${Nothing}>${noGroups}<//>`}<//>
    <${Panel} id="way" title=${say`Timeline`}><div class="events" role="group" aria-label=${say`Events`} tabindex="0">
      <${Steps} steps=${timeline} history=${message.history} now=${now} /></div><//>
    <${Panel} id="body" title=${say`Body`}><${Body} message=${message} /><//>
    <${Panel} id="facts" title=${say`Details`}><${Facts} facts=${[
      [say`Message ID`, html`<${Copy} text=${id} />`],
      [say`Topic`, html`<a href=${to('topics', topic)}>${topic}</a>`],
      [say`Stored in`, storedElsewhere(message)], [say`Queue`, queueName(message)], [say`Offset`, message.queue_offset],
      [say`Priority`, message.priority],
      [say`Lite topic`, message.lite_topic && html`<a href=${to('messages', '', {topic, lite: message.lite_topic})}>${message.lite_topic}</a>`],
      [say`Tag`, tag], [say`Keys`, keys.join(' ')],
      [say`Born time`, clock(message.born_ms, now)], [say`Store time`, clock(message.stored_ms, now)],
      [say`Failed attempts`, message.reconsume_times > 0 ? count(message.reconsume_times) : ''],
      [say`Offset message ID`, html`<${Copy} text=${message.offset_id} />${!overview?.server.cluster
        && html` <${ApiLink} class="under" href=${api.record(id)} name=${`${message.offset_id}.record`} download>${say`Download the raw record`}<//>`}`],
    ]} /><h3>${say`Properties`}</h3><${Facts} facts=${Object.entries(message.properties)} /><//>
    <${Panel} id="code" title=${say`Code to send this message`}><${Tabs} id="same" label=${say`Client`} texts=${snippets(message, overview)} /><//>`;
}

/** Returns the topic that the message's queue and offset belong to, unless it is the message's own. @param {MessageWithTimeline} message */
function storedElsewhere({topic, stored_ms, queue_id, queue_offset, timeline}) {
  const steps = timeline.filter((step) => step.what !== 'sent' && step.at_ms === stored_ms && step.queue_id === queue_id && step.queue_offset === queue_offset);
  return steps.some((step) => step.topic === topic) ? undefined : steps[0]?.topic;
}

/** Quotes an argument for the shell. */
const quoted = (/** @type {string} */ words) => `'${words.replaceAll("'", "'\\''")}'`;
const lines = (/** @type {(string | null | false)[]} */ ...all) => all.filter(Boolean).join('\n');

/** Returns code that sends the same message, by client. @param {Message} message @param {Overview | null} overview @returns {[string, string][]} */
function snippets(message, overview) {
  const {topic, tag, keys, body, body_encoding, priority, lite_topic} = message;
  const own = ownProperties(message);
  const pairs = own.map((pair) => pair.map((part) => JSON.stringify(part)).join(', '));
  const [name, text, label] = [topic, body, tag].map((part) => JSON.stringify(part ?? ''));
  const request = JSON.stringify({topic, body, body_encoding, tag: tag ?? undefined, keys, priority, lite_topic, properties: Object.fromEntries(own)});
  /** @type {[string, string]} */
  const curl = ['curl', `curl ${overview?.access?.user ? `-u ${quoted(overview.access.user)} ` : ''}${location.origin}/api/v1/messages -H 'Content-Type: application/json' -d ${quoted(request)}`];
  // The other snippets only handle text, and their clients have neither priorities nor lite topics.
  if (body_encoding !== 'text' || priority !== undefined || lite_topic) return [curl];
  return [
    ['Java', lines(`Message message = new Message(${name}, ${label}, ${JSON.stringify(keys.join(' '))}, ${text}.getBytes(StandardCharsets.UTF_8));`,
      ...pairs.map((pair) => `message.putUserProperty(${pair});`), 'producer.send(message);')],
    ['Go', lines(`message := primitive.NewMessage(${name}, []byte(${text}))`, tag && `message.WithTag(${label})`,
      keys.length > 0 && `message.WithKeys([]string{${keys.map((key) => JSON.stringify(key)).join(', ')}})`,
      ...pairs.map((pair) => `message.WithProperty(${pair})`), 'p.SendSync(context.Background(), message)')],
    ['Python', lines('message = Message()  # rocketmq-python-client 5.x', `message.topic = ${name}`, tag && `message.tag = ${label}`,
      ...keys.map((key) => `message.keys = ${JSON.stringify(key)}`), ...pairs.map((pair) => `message.add_property(${pair})`),
      `message.body = ${text}.encode()`, 'producer.send(message)')],
    curl,
    ['mqadmin', [`mqadmin sendMessage -n ${overview && clientAddress(overview)} -t ${quoted(topic)} -p ${quoted(body)}`, tag && `-c ${quoted(tag)}`,
      keys.length > 0 && `-k ${quoted(keys.join(' '))}`].filter(Boolean).join(' ')],
  ];
}
