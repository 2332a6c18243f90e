// The dialogs that resend dead letters: all open ones, those that match a search, or those that are selected.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {count} from './format.js';
import {useFresh} from './live.js';
import {nameOf} from './message-table.js';
import {Dialog, html, Problem, report, useAction} from './parts.js';
import {say, sayCoded} from './words.js';

/** @import {Message, Origin, ResendRequest, Resent} from './api-types.js' */
/** @typedef {(request: ResendRequest) => Promise<Resent>} Post sends one batch to the destination that the user chose; throws if it stops early */

/** Dead letters of one request. */
const BATCH = 500;
/** Most dead letters that a dialog names. */
const NAMED_MAX = 10;

/** @param {number} number */
export const deadLetters = (number) => (number === 1 ? say`1 dead letter` : say`${count(number)} dead letters`);

/** @param {{group: string, open: number, isRemote: boolean, onResent: () => void, onClose: () => void}} props */
export function ResendAll({group, open, isRemote, onResent, onClose}) {
  // The number that the user confirms is the limit; otherwise messages that fail again at once would be resent forever.
  const [total] = useState(open);
  const send = async (/** @type {Post} */ post) => {
    for (let left = total, resent = 1; left > 0 && resent > 0; left -= resent) ({resent} = await post({max: Math.min(BATCH, left)}));
  };
  return html`<${Resend} group=${group} title=${say`Resend ${deadLetters(total)} of group "${group}"?`} total=${total}
    findOrigins=${async () => (await api.letters(group)).origins} send=${(/** @type {Post} */ post) => send(post).finally(onResent)} onClose=${onClose}>
    ${isRemote && html`<p>${say`On a remote cluster this includes dead letters after the first open one that were already resent one by one.`}</p>`}<//>`;
}

/** @param {{group: string, like: Record<string, string>, onResent: () => void, onClose: () => void}} props */
export function ResendMatching({group, like, onResent, onClose}) {
  const send = async (/** @type {Post} */ post) => {
    let {next} = await post({like, max: BATCH});
    while (next) ({next} = await post({like: {...like, after: next}, max: BATCH}));
  };
  return html`<${Resend} group=${group} title=${say`Resend the open dead letters of group "${group}" that match this search?`}
    send=${(/** @type {Post} */ post) => send(post).finally(onResent)} onClose=${onClose}>
    <ul>${Object.entries(like).map(([field, value]) => html`<li key=${field}><code>${field}: ${value}</code></li>`)}</ul><//>`;
}

const readers = (/** @type {string} */ topic) => api.topic(topic).then(({groups}) => groups.map((reader) => reader.group), () => []);

/** @param {{group: string, letters: Message[], onResent: (letters: Message[]) => void, onClose: () => void}} props */
export function ResendSelected({group, letters, onResent, onClose}) {
  const findOrigins = () => {
    const topics = letters.map(({properties}) => properties.RETRY_TOPIC ?? null);
    return Promise.all([...new Set(topics)].map(async (topic) =>
      ({topic, letters: topics.filter((other) => other === topic).length, groups: topic === null ? [] : await readers(topic)})));
  };
  const send = async (/** @type {Post} */ post) => {
    for (let at = 0; at < letters.length; at += BATCH) {
      const batch = letters.slice(at, at + BATCH);
      await post({offset_ids: batch.map(({offset_id}) => offset_id)});
      onResent(batch);
    }
  };
  const repeated = letters.filter(({dead_letter}) => dead_letter?.status === 'resent').length;
  const only = letters.length === 1 ? say`dead letter "${nameOf(letters[0])}"` : undefined;
  return html`<${Resend} group=${group} title=${say`Resend ${only ?? deadLetters(letters.length)} of group "${group}"?`} name=${only} total=${letters.length}
    findOrigins=${findOrigins} send=${send} onClose=${onClose}>
    ${!only && html`<ul>${letters.slice(0, NAMED_MAX).map((letter) => html`<li key=${letter.offset_id}>${nameOf(letter)}</li>`)}
      ${letters.length > NAMED_MAX && html`<li>${say`and ${count(letters.length - NAMED_MAX)} more`}</li>`}</ul>`}
    ${repeated > 0 && html`<p class="banner warn">${say`Already resent: ${deadLetters(repeated)}. Resending delivers a duplicate.`}</p>`}<//>`;
}

/**
 * Asks where dead letters go, to their group alone or to their original topics, then resends them and reports how many.
 * @param {{group: string, title: string, name?: string, total?: number, findOrigins?: () => Promise<Origin[]>, send: (post: Post) => Promise<void>,
 *   onClose: () => void, children?: any}} props `name` stands for the only dead letter in the report
 */
function Resend({group, title, name, total, findOrigins, send, onClose, children}) {
  const {value: origins, error} = useFresh(async () => findOrigins?.() ?? null, null);
  const [sent, setSent] = useState(0);
  const {busy, problem, run} = useAction();
  const known = origins?.filter(({topic}) => topic !== null) ?? [];
  const lost = origins?.find(({topic}) => topic === null)?.letters ?? 0;
  const toGroup = say`group "${group}" only`;
  const toTopics = known.length === 1 ? say`topic "${known[0].topic}"` : say`the original topics`;
  const start = (/** @type {boolean} */ isToGroup) => run(async () => {
    let done = 0;
    await send(async (request) => {
      const response = await api.resend(group, {...request, only_to_group: isToGroup});
      setSent(done += response.resent);
      if (response.problem_text) throw new Error(say`Stopped after ${deadLetters(done)}: ${sayCoded(response.problem_text)}`);
      return response;
    });
    onClose();
    report(say`Resent ${done === 1 && name ? name : deadLetters(done)} to ${isToGroup ? toGroup : toTopics}.`);
  });
  const isReady = !!origins || !findOrigins;
  // After a partial failure the same click would repeat those that were sent.
  const isDisabled = busy || (!!problem && sent > 0);
  return html`<${Dialog} title=${title} onClose=${onClose}>${children}
    ${!isReady && !error && html`<p>…</p>`}
    ${!findOrigins && html`<p>${say`If you resend to the original topics, every group that subscribes to them receives the messages again.`}</p>`}
    ${known.map(({topic, letters, groups}) => html`<p key=${topic}>${say`${deadLetters(letters)} came from topic "${topic}".`} ${
      groups.length === 0 ? say`No group subscribes to that topic.` : say`Resending to that topic delivers to all of its groups: ${html`<b>${groups.join(', ')}</b>`}.`}</p>`)}
    ${lost > 0 && html`<p>${say`${deadLetters(lost)} with no original topic can only be resent to the group.`}</p>`}
    ${busy && html`<p role="status"><progress ...${total && {max: total, value: sent}}></progress> ${say`${count(sent)} resent`}</p>`}
    <${Problem} problem=${problem || (error ?? '')} />
    <p class="choices">${isReady && html`<button type="button" class="plain main-choice" disabled=${isDisabled} onClick=${() => start(true)}>${say`Resend to ${toGroup}`}</button>
      ${(known.length > 0 || !findOrigins) && html`<button type="button" class="plain" disabled=${isDisabled} onClick=${() => start(false)}>${say`Resend to ${toTopics}`}</button>`}`}
      <button type="button" class="plain" autofocus disabled=${busy} onClick=${onClose}>${say`Cancel`}</button></p><//>`;
}
