// The form that sends a message: a new one, or one that was there before, as it was or changed.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {Dialog, html, Problem, typed, useAction} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {Message, NewMessage} from './api-types.js' */

/** Properties that clients or the broker give to a message, and that have no place in a new one. */
const NOT_OWN = /^(1ST_POP_TIME|CLUSTER|CONSUME_START_TIME|DELAY|DLQ_.*|INSTANCE_ID|KEYS|MAX_OFFSET|MAX_RECONSUME_TIMES|MIN_OFFSET|MSG_REGION|ORIGIN_MESSAGE_ID|PGROUP|REAL_QID|REAL_TOPIC|RECONSUME_TIME|RETRY_TOPIC|TAGS|TIMER_.*|TRACE_ON|TRAN_MSG|TRANSACTION_.*|UNIQ_KEY|WAIT|__.*)$/;

/** The properties that its producer chose. @param {Message} message */
export const ownProperties = ({properties}) => Object.entries(properties).filter(([name]) => !NOT_OWN.test(name));

/** @param {{topic: string, message?: Message, onClose: () => void}} props `message` is one to begin with */
export function Send({topic, message, onClose}) {
  const isBinary = message?.body_encoding === 'base64';
  const [wish, setWish] = useState({
    topic, body: message?.body ?? '', tag: message?.tag ?? '', keys: message?.keys.join(' ') ?? '', delay: '', transaction: '',
    sharding_key: message?.properties.__SHARDINGKEY ?? '',
    properties: message ? ownProperties(message).map(([name, value]) => `${name}=${value}`).join('\n') : '',
  });
  const [sent, setSent] = useState('');
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    run(async () => {
      const properties = wish.properties.split('\n').filter((line) => line.trim()).map((line) => {
        const at = line.indexOf('=');
        if (at < 1) throw new Error(say`${line} is not name=value`);
        return [line.slice(0, at).trim(), line.slice(at + 1)];
      });
      const {messages} = await api.send({
        topic: wish.topic.trim(), body: wish.body, body_encoding: isBinary ? 'base64' : 'text', tag: wish.tag || undefined,
        keys: wish.keys.split(/\s+/).filter(Boolean), delay: wish.delay || undefined, sharding_key: wish.sharding_key || undefined,
        transaction: /** @type {NewMessage['transaction']} */ (wish.transaction || undefined), properties: Object.fromEntries(properties),
      });
      setSent(messages[0].id);
    });
  };
  const field = (/** @type {keyof typeof wish} */ name, /** @type {string} */ label, /** @type {object} */ more = {}) => html`<label>${label}
    <input autocomplete="off" spellcheck=${false} value=${wish[name]} ...${more}
      onInput=${(/** @type {InputEvent} */ event) => setWish({...wish, [name]: typed(event)})} /></label>`;
  const text = (/** @type {'body' | 'properties'} */ name, /** @type {string} */ label, /** @type {number} */ rows) => html`<label>${label}
    <textarea rows=${rows} spellcheck=${false} value=${wish[name]}
      onInput=${(/** @type {InputEvent} */ event) => setWish({...wish, [name]: typed(event)})}></textarea></label>`;
  return html`<${Dialog} title=${message ? say`Send it again` : say`Send a message`} onClose=${onClose}>
    <form class="fields" onSubmit=${submit}>
      ${field('topic', say`Topic`, {required: true})}
      ${text('body', isBinary ? say`Body, in base64` : say`Body`, 6)}
      <div class="pair">${field('tag', say`Tag`)} ${field('keys', say`Keys, with spaces between`)}</div>
      <div class="pair">${field('delay', say`Delay`, {placeholder: '10s'})} ${field('sharding_key', say`Ordered by`)}</div>
      <label>${say`Transaction`}<select value=${wish.transaction} onChange=${(/** @type {Event} */ event) => setWish({...wish, transaction: typed(event)})}>
        ${[['', say`none`], ['pending', say`left undecided`], ['commit', say`committed`], ['rollback', say`rolled back`]]
          .map(([value, name]) => html`<option key=${value} value=${value}>${name}</option>`)}</select></label>
      ${text('properties', say`Properties, one name=value a line`, 2)}
      <${Problem} problem=${problem} />
      ${sent && html`<p role="status">${say`Sent: ${html`<a href=${to('messages', sent)}>${sent}</a>`}`}</p>`}
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Send`}</button>
        <button type="button" class="plain" onClick=${onClose}>${say`Close`}</button></p>
    </form><//>`;
}
