// The Messages page: the message browser with a choice of topic.

import {useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {Browser} from './browser.js';
import {useFresh} from './live.js';
import {html, Nothing, Panel, typed, useDraft} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @typedef {import('./live.js').Live} Live */

/** @param {{id?: string, query: URLSearchParams, live: Live}} props `id` is the message of a URL such as `#/messages/ID` */
export function MessagesPage({id = '', query, live: {overview, now}}) {
  // A remote cluster is searched one topic at a time. The default is that of the message, or the fullest at the time the page opens.
  const needsOne = !!overview?.server.cluster;
  const first = useRef('');
  const findDefault = async () => (id && await api.message(id).then(({topic}) => topic, () => '')) || (await suggest(''))[0] || '';
  const {value, error} = useFresh(async () => (needsOne ? first.current ||= await findDefault() : ''), overview);
  const topic = query.get('topic') ?? value ?? '';
  if (needsOne && !topic) return html`<${Panel} id="messages" title=${say`Messages`}><${Nothing} error=${error}>${value === '' && say`No messages yet.`}<//><//>`;
  const choose = (/** @type {string} */ other) => { location.hash = to('messages', '', {...Object.fromEntries(query), topic: other, id: ''}); };
  return html`<${Browser} topic=${topic} query=${id ? new URLSearchParams([...query, ['id', id]]) : query} overview=${overview} now=${now}
    tools=${html`<${Chooser} topic=${topic} placeholder=${needsOne ? '' : say`All topics`} onChoose=${choose} />`}
    page=${(/** @type {Record<string, string>} */ parameters) => to('messages', '', {topic, ...parameters})} />`;
}

/** Returns the fullest topics with this in their name; without a text only user topics. @param {string} contains */
async function suggest(contains) {
  const {rows} = await api.topics({contains, own: `${!contains}`, sort: 'messages', descending: 'true', max: '20'});
  return rows.map(({name}) => name);
}

/** A field for a topic, for which the server suggests names. @param {{topic: string, placeholder: string, onChoose: (topic: string) => void}} props */
function Chooser({topic, placeholder, onChoose}) {
  const [text, setText] = useState(topic);
  const {ref, submit} = useDraft(topic, onChoose);
  const {value, again} = useFresh(() => suggest(ref.current?.value.trim() ?? text), text);
  return html`<label class="chooser"><span>${say`Topic`}</span><input ref=${ref} list="topic-names" placeholder=${placeholder} autocomplete="off" spellcheck=${false}
      onFocus=${again} onInput=${(/** @type {InputEvent} */ event) => setText(typed(event))} onChange=${submit} /></label>
    <datalist id="topic-names">${value?.map((name) => html`<option key=${name} value=${name} />`)}</datalist>`;
}
