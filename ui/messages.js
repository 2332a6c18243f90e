// Messages: the page on which they are searched, and the page of one with its body, its properties and its way.

import {useLayoutEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {Body} from './body.js';
import {Browser} from './browser.js';
import {Compare} from './compare.js';
import {clientAddress} from './connect.js';
import {clock, count, queueName} from './format.js';
import {useFresh} from './live.js';
import {Copy, Facts, html, Nothing, Panel, Problem, Tabs, typed} from './parts.js';
import {to} from './route.js';
import {ownProperties, Send} from './send.js';
import {GroupStates, State, Steps} from './timeline.js';
import {say} from './words.js';

/** @import {Message, Overview} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** The page on which one chooses a topic. @param {{query: URLSearchParams, live: Live}} props */
export function MessagesPage({query, live: {overview, now}}) {
  // Brokers elsewhere are searched one topic at a time: the fullest, which stays when another one becomes fuller.
  const needsOne = !!overview?.server.cluster;
  const first = useRef('');
  const {value, error} = useFresh(async () => (needsOne ? first.current ||= (await suggest(''))[0] ?? '' : ''), overview);
  const topic = query.get('topic') ?? value ?? '';
  if (needsOne && !topic) return html`<${Panel} id="messages" title=${say`Messages`}><${Nothing} error=${error}>${value === '' && say`Nothing has been sent yet.`}<//><//>`;
  const choose = (/** @type {Event} */ event) => { location.hash = to('messages', '', {...Object.fromEntries(query), topic: typed(event).trim()}); };
  return html`<${Browser} topic=${topic} query=${query} overview=${overview} now=${now}
    tools=${html`<${Chooser} topic=${topic} placeholder=${needsOne ? '' : say`all`} onChange=${choose} />`}
    page=${(/** @type {Record<string, string>} */ wish) => to('messages', '', {topic, ...wish})} />`;
}

/** The fullest topics with this in their name; without a text only those of the users. @param {string} contains */
async function suggest(contains) {
  const {rows} = await api.topics({contains, own: `${!contains}`, sort: 'messages', descending: 'true', max: '20'});
  return rows.map(({name}) => name);
}

/** A field for a topic, for which the server suggests names. @param {{topic: string, placeholder: string, onChange: (event: Event) => void}} props */
function Chooser({topic, placeholder, onChange}) {
  const [text, setText] = useState(topic);
  useLayoutEffect(() => setText(topic), [topic]);
  const {value, again} = useFresh(() => suggest(text.trim()), text);
  return html`<label class="chooser"><span>${say`Topic`}</span><input list="topic-names" value=${text} placeholder=${placeholder} autocomplete="off" spellcheck=${false}
      onFocus=${again} onInput=${(/** @type {InputEvent} */ event) => setText(typed(event))} onChange=${onChange} /></label>
    <datalist id="topic-names">${value?.map((name) => html`<option key=${name} value=${name} />`)}</datalist>`;
}

/** The page of one message. @param {{id: string, query: URLSearchParams, live: Live}} props */
export function MessagePage({id, query, live: {overview, now}}) {
  const {value, error} = useFresh(() => api.message(id), overview, id);
  const [sending, setSending] = useState(false);
  if (!value) return html`<${Panel} id="message" title=${html`${say`Message`} <code>${id}</code>`}><${Nothing} error=${error} /><//>`;
  const {topic, queue_offset, tag, keys, properties, born_ms, stored_ms} = value;
  return html`<div class="title"><h2>${say`Message`} <code>${value.id}</code></h2><${State} state=${value.state} />
      <p class="choices"><button type="button" class="plain" onClick=${() => setSending(true)}>${say`Send it again`}</button></p></div>
    ${sending && html`<${Send} topic=${topic} message=${value} onClose=${() => setSending(false)} />`}
    <${Problem} problem=${error ?? ''} />
    <${Panel} id="way" title=${say`Its way`}><${GroupStates} groups=${value.groups} /><${Steps} steps=${value.timeline} history=${value.history} now=${now} /><//>
    <div class="panels">
      <${Panel} id="body" title=${say`Body`}><${Body} message=${value} /><//>
      <${Panel} id="facts" title=${say`What is known of it`}><${Facts} facts=${[
        [say`Topic`, html`<a href=${to('topics', topic)}>${topic}</a>`],
        [say`Queue`, say`${queueName(value)} at ${queue_offset}`],
        [say`Tag`, tag], [say`Keys`, keys.join(' ')],
        [say`Made`, clock(born_ms, now)], [say`Stored`, clock(stored_ms, now)],
        [say`Failed attempts`, value.reconsume_times > 0 ? count(value.reconsume_times) : ''],
        [say`Place in the log`, html`<${Copy} text=${value.offset_id} />${!overview?.server.cluster && html` <a class="under" href=${api.record(value.id)} download>${say`Save the record`}</a>`}`],
      ]} /><h3>${say`Properties`}</h3><${Facts} facts=${Object.entries(properties)} /><//>
    </div>
    <${Panel} id="code" title=${say`The same message, sent by …`}><${Tabs} id="same" label=${say`Client`} texts=${same(value, overview)} /><//>
    <${Compare} message=${value} other=${query.get('with') ?? ''} />`;
}

/** How clients send the same message. @param {Message} message @param {Overview | null} overview @returns {[string, string][]} */
function same(message, overview) {
  const {topic, tag, keys, body, body_encoding} = message;
  const own = ownProperties(message);
  const pairs = own.map((pair) => pair.map((part) => JSON.stringify(part)).join(', '));
  const [name, text, label] = [topic, body, tag].map((part) => JSON.stringify(part ?? ''));
  const quoted = (/** @type {string} */ words) => `'${words.replaceAll("'", "'\\''")}'`;
  const lines = (/** @type {(string | null | false)[]} */ ...all) => all.filter(Boolean).join('\n');
  const wish = JSON.stringify({topic, body, body_encoding, tag: tag ?? undefined, keys, properties: Object.fromEntries(own)});
  /** @type {[string, string]} */
  const curl = ['curl', `curl ${location.origin}/api/v1/messages -H 'Content-Type: application/json' -d ${quoted(wish)}`];
  // The others would need the bytes in their own way.
  if (body_encoding !== 'text') return [curl];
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
