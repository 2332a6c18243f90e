// The table of the message browser: one line per message, all of it clickable.

import {useMemo} from 'preact/hooks';
import {bytes, clock, queueName} from './format.js';
import {Badge, html} from './parts.js';
import {State} from './timeline.js';
import {say} from './words.js';

/** @import {DeadLetterState, Message} from './api-types.js' */

/** Characters of a body in a row. */
const PREVIEW = 200;

/**
 * @typedef {object} LetterControls the checkboxes and actions of a list of dead letters
 * @property {Map<string, Message>} checked by offset message ID
 * @property {(messages: Message[], isChecked: boolean) => void} check
 * @property {(message: Message) => void} resend
 * @property {Set<string>} resent those that were resent from this page; a row that is no longer refreshed does not say so itself
 */

/** Returns what a user calls a message: its keys, or else its ID. @param {Message} message */
export const nameOf = ({keys, id}) => keys.join(' ') || id;

/** Makes a click anywhere in a row follow the row's `.opens` link, unless it hit a control or ended a text selection. @param {MouseEvent} event */
export function openRow({target}) {
  if (!(target instanceof Element) || target.closest('a, button, input, label') || getSelection()?.type === 'Range') return;
  const link = /** @type {HTMLElement | null | undefined} */ (target.closest('tr')?.querySelector('.opens'));
  link?.focus({preventScroll: true});
  link?.click();
}

/**
 * @param {{messages: Message[], open?: Message, href: (message: Message) => string, onOpen: (message: Message) => void, letters?: LetterControls,
 *   now: number}} props `open` is the message whose detail is shown
 */
export function MessageTable({messages, open, href, onOpen, letters, now}) {
  const checked = messages.filter(({offset_id}) => letters?.checked.has(offset_id)).length;
  const areAllChecked = checked === messages.length;
  const hasDates = messages.some(({stored_ms}) => new Date(stored_ms).toDateString() !== new Date(now).toDateString());
  return html`<table class=${`main listed lines cards ${letters ? 'letters' : ''} ${hasDates ? 'dated' : ''}`}>
    <thead><tr>${letters && html`<td class="check"><input type="checkbox" aria-label=${say`Select all shown`} checked=${areAllChecked}
        indeterminate=${checked > 0 && !areAllChecked} onChange=${() => letters.check(messages, !areAllChecked)} /></td>`}
      <th scope="col" class="at">${say`Stored`}</th><th scope="col" class="topic">${say`Topic`}</th><th scope="col" class="tag">${say`Tag`}</th>
      <th scope="col" class="key">${say`Key`}</th><th scope="col" class="text">${say`Body`}</th><th scope="col" class="state">${say`State`}</th>
      <th scope="col" class="number place">${say`Queue`}</th><th scope="col" class="number place">${say`Offset`}</th>
      ${letters && html`<th scope="col" class="action"><span class="offscreen">${say`Actions`}</span></th>`}</tr></thead>
    <tbody onClick=${openRow}>${messages.map((message) => html`<${Row} key=${message.offset_id} message=${message} isOpen=${message === open}
      href=${href(message)} onOpen=${onOpen} letters=${letters} now=${now} />`)}</tbody></table>`;
}

/** Rendered again only when it changes, and once a minute. `onOpen` and the functions of `letters` must not depend on the render.
 * @param {{message: Message, isOpen: boolean, href: string, onOpen: (message: Message) => void, letters?: LetterControls, now: number}} props */
function Row({message, isOpen, href, onOpen, letters, now}) {
  const [isChecked, wasResent] = [letters?.checked.has(message.offset_id), letters?.resent.has(message.offset_id)];
  return useMemo(() => {
    const {topic, tag, keys, body, body_encoding, dead_letter, priority, lite_topic} = message;
    const [time, name] = [clock(message.stored_ms, now), nameOf(message)];
    return html`<tr aria-current=${isOpen ? 'true' : undefined}>
      ${letters && html`<td class="check"><label><input type="checkbox" aria-label=${say`Select "${name}"`} checked=${isChecked}
        onChange=${() => letters.check([message], !isChecked)} /></label></td>`}
      <td class="at" title=${time}><a class="opens" href=${href} onClick=${() => onOpen(message)}>${time}</a></td>
      <td class="topic" title=${topic}>${topic}</td>
      <td class="tag" title=${tag}>${tag && html`<${Badge} tone="info">${tag}<//>`}</td>
      <td class="key" title=${keys.join(' ')}>${keys.join(' ')}</td>
      <td class="text">${priority !== undefined && html`<${Badge}>${say`priority ${priority}`}<//> `}${lite_topic && html`<${Badge} title=${say`Lite topic`}>${lite_topic}<//> `}${
        body_encoding === 'text' ? html`<code>${body.slice(0, PREVIEW)}</code>` : html`<span class="quiet">${say`binary, ${bytes(atob(body).length)}`}</span>`}</td>
      <td class="state">${dead_letter || wasResent ? html`<${LetterState} state=${dead_letter} wasResent=${wasResent} />` : html`<${State} state=${message.state} />`}</td>
      <td class="number place" title=${queueName(message)}>${queueName(message)}</td><td class="number place offset">${message.queue_offset}</td>
      ${letters && html`<td class="action"><button type="button" class="plain" onClick=${() => letters.resend(message)}>${say`Resend`}</button></td>`}</tr>`;
  }, [message, isOpen, href, isChecked, wasResent, Math.floor(now / 60_000)]);
}

/** What has happened to a dead letter. @param {{state?: DeadLetterState | null, wasResent?: boolean}} props */
function LetterState({state, wasResent}) {
  if (wasResent || state?.status === 'resent') {
    const outcome = state?.resent_state;
    const [text, tone] = outcome === 'consumed' ? [say`resent, consumed`, 'good']
      : outcome === 'dead' ? [say`resent, failed again`, 'warn'] : outcome === 'retrying' ? [say`resent, retrying`, 'warn'] : [say`resent`, 'info'];
    return html`<${Badge} tone=${tone} title=${state?.resent_to ? say`Resent to topic "${state.resent_to}"` : undefined}>${text}<//>`;
  }
  if (state?.consumed_by) return html`<${Badge} tone="good" title=${say`Group "${state.consumed_by}" consumed it from the dead-letter queue`}>${say`consumed from DLQ`}<//>`;
  return state?.status === 'closed' ? html`<${Badge} title=${say`Purged, or resent to another topic`}>${say`purged or moved`}<//>`
    : html`<${Badge} tone="bad" title=${say`Neither resent nor purged`}>${say`open`}<//>`;
}
