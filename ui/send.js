// The form that sends a message: a new one, or one that was there before, as it was or changed.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {Dialog, html, Problem, typed, useAction} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {Message, NewMessage} from './api-types.js' */

/** Properties that clients or the broker give to a message, and that have no place in a new one. */
const NOT_OWN = /^(1ST_POP_TIME|CLUSTER|CONSUME_START_TIME|DELAY|DLQ_.*|INNER_MULTI_.*|INSTANCE_ID|KEYS|MAX_OFFSET|MAX_RECONSUME_TIMES|MIN_OFFSET|MSG_REGION|ORIGIN_GROUP|ORIGIN_MESSAGE_ID|PGROUP|REAL_QID|REAL_TOPIC|RECONSUME_TIME|RETRY_TOPIC|TAGS|TIMER_.*|TRACE_ON|TRAN_MSG|TRANSACTION_.*|UNIQ_KEY|WAIT|_SYS_MSG_PRIORITY_|__.*)$/;

/** The properties that its producer chose. @param {Message} message */
export const ownProperties = ({properties}) => Object.entries(properties).filter(([name]) => !NOT_OWN.test(name));

/** @param {{topic: string, message?: Message, onClose: () => void}} props `message` is one to begin with */
export function Send({topic, message, onClose}) {
  const isBinary = message?.body_encoding === 'base64';
  const [form, setForm] = useState({
    topic, body: message?.body ?? '', tag: message?.tag ?? '', keys: message?.keys.join(' ') ?? '', delay: '', transaction: '',
    sharding_key: message?.properties.__SHARDINGKEY ?? '', priority: `${message?.priority ?? ''}`, lite_topic: message?.lite_topic ?? '',
    properties: message ? ownProperties(message).map(([name, value]) => `${name}=${value}`).join('\n') : '',
  });
  const [sent, setSent] = useState('');
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    setSent('');
    run(async () => {
      const properties = form.properties.split('\n').filter((line) => line.trim()).map((line) => {
        const at = line.indexOf('=');
        if (at < 1) throw new Error(say`Property "${line}" is not in the form name=value.`);
        return [line.slice(0, at).trim(), line.slice(at + 1)];
      });
      const {messages} = await api.send({
        topic: form.topic.trim(), body: form.body, body_encoding: isBinary ? 'base64' : 'text', tag: form.tag || undefined,
        keys: form.keys.split(' ').filter(Boolean), delay: form.delay || undefined, sharding_key: form.sharding_key || undefined,
        priority: form.priority ? Number(form.priority) : undefined, lite_topic: form.lite_topic.trim() || undefined,
        transaction: /** @type {NewMessage['transaction']} */ (form.transaction || undefined), properties: Object.fromEntries(properties),
      });
      setSent(messages[0].id);
    });
  };
  const change = (/** @type {keyof typeof form} */ name, /** @type {Event} */ event) => setForm((before) => ({...before, [name]: typed(event)}));
  const field = (/** @type {keyof typeof form} */ name, /** @type {string} */ label, /** @type {object} */ more = {}) => html`<label>${label}
    <input autocomplete="off" spellcheck=${false} value=${form[name]} ...${more}
      onInput=${(/** @type {InputEvent} */ event) => change(name, event)} /></label>`;
  const text = (/** @type {'body' | 'properties'} */ name, /** @type {string} */ label, /** @type {number} */ rows) => html`<label>${label}
    <textarea rows=${rows} spellcheck=${false} value=${form[name]}
      onInput=${(/** @type {InputEvent} */ event) => change(name, event)}></textarea></label>`;
  return html`<${Dialog} title=${message ? say`Send a copy` : say`Send a message`} onClose=${onClose}>
    <form class="fields" onSubmit=${submit}>
      ${field('topic', say`Topic`, {required: true})}
      ${text('body', isBinary ? say`Body (base64)` : say`Body`, 6)}
      <div class="pair">${field('tag', say`Tag`)} ${field('keys', say`Keys (separated by spaces)`)}</div>
      <div class="pair">${field('delay', say`Delay`, {placeholder: '10s'})} ${field('sharding_key', say`Sharding key (message group)`)}</div>
      <div class="pair">${field('priority', say`Priority`, {type: 'number', min: 0})} ${field('lite_topic', say`Lite topic`)}</div>
      <label>${say`Transaction`}<select value=${form.transaction} onChange=${(/** @type {Event} */ event) => change('transaction', event)}>
        ${[['', say`none`], ['pending', say`leave pending`], ['commit', say`commit`], ['rollback', say`roll back`]]
          .map(([value, name]) => html`<option key=${value} value=${value}>${name}</option>`)}</select></label>
      ${text('properties', say`Properties (one name=value per line)`, 2)}
      <${Problem} problem=${problem} />
      ${sent && html`<p role="status">${say`Sent message ${html`<a href=${to('messages', sent)}>${sent}</a>`}`}</p>`}
      <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Send`}</button>
        <button type="button" class="plain" onClick=${onClose}>${say`Close`}</button></p>
    </form><//>`;
}
