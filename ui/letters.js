// Dead letters: the groups that have some, and the page on which one group's dead letters are resent or purged.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {Browser} from './browser.js';
import {ago, count} from './format.js';
import {List} from './list.js';
import {useFresh} from './live.js';
import {conditions} from './message-search.js';
import {html, Nothing, Panel, Sure} from './parts.js';
import {deadLetters, ResendAll, ResendMatching, ResendSelected} from './resend.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {DeadLetters, Message} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** @param {{filter: import('./list.js').Filter, live: Live}} props */
export function DeadLetterQueues({filter, live: {overview, now}}) {
  /** @type {import('./list.js').Column<DeadLetters>[]} */
  const columns = [
    {label: say`Group`, sort: 'name', cell: (queue) => html`<a href=${to('letters', queue.group)}>${queue.group}</a>`},
    {label: say`Last dead letter`, sort: 'last_stored_ms', wide: true,
      cell: (queue) => ago(queue.last_stored_ms, now)},
    {label: say`Messages`, sort: 'messages', wide: true,
      cell: (queue) => html`<span class="quiet">${count(queue.messages)}</span>`},
    {label: say`Open`, sort: 'open', title: say`Neither resent nor purged`,
      cell: (queue) => html`<span class=${queue.open ? 'lag much' : 'quiet'}>${count(queue.open)}</span>`},
  ];
  return html`<${List} id="dead" title=${say`Groups with dead letters`} load=${api.deadLetters} name=${(/** @type {DeadLetters} */ queue) => queue.group} columns=${columns}
    sort="open" filter=${filter} overview=${overview} noMatch=${say`No groups match.`} empty=${html`<${Nothing}>${say`No dead letters.`}<//>`} />`;
}

/** The page of a group's dead letters. @param {{group: string, query: URLSearchParams, live: Live}} props */
export function LettersPage({group, query, live: {overview, now}}) {
  const [dialog, setDialog] = useState(/** @type {'' | 'all' | 'matching' | 'purge' | Message[]} */ (''));
  const [checked, setChecked] = useState(/** @type {Map<string, Message>} */ (new Map()));
  const [resent, setResent] = useState(/** @type {Set<string>} */ (new Set()));
  const [epoch, setEpoch] = useState(0);
  const {value, error} = useFresh(() => api.deadLetters({name: group}), overview);
  const queue = value?.rows[0];
  if (!queue) return html`<${Panel} id="letters" title=${say`Dead letters of ${group}`}><${Nothing} error=${error}>${value && say`No dead letters.`}<//><//>`;

  const check = (/** @type {Message[]} */ messages, /** @type {boolean} */ isChecked) => setChecked((before) => {
    const after = new Map(before);
    for (const message of messages) {
      if (isChecked) after.set(message.offset_id, message);
      else after.delete(message.offset_id);
    }
    return after;
  });
  const noteResent = (/** @type {Message[]} */ messages) => {
    check(messages, false);
    setResent((before) => new Set([...before, ...messages.map(({offset_id}) => offset_id)]));
  };
  const close = () => setDialog('');
  const reload = () => setEpoch((before) => before + 1);
  const like = conditions(query);
  const isRemote = !!overview?.server.cluster;
  // The API cannot select dead letters by their time.
  const canMatch = !like.from && !like.until && Object.keys(like).length > 0 && !isRemote;
  const button = (/** @type {typeof dialog} */ opens, /** @type {string} */ label, /** @type {unknown} */ isEnabled, tone = '') =>
    html`<button type="button" class=${`plain ${tone}`} disabled=${!isEnabled} onClick=${() => setDialog(opens)}>${label}</button>`;
  const selection = html`<p class="selection">${checked.size > 0 && html`<button type="button" class="link" onClick=${() => setChecked(new Map())}>${say`Clear selection`}</button>`}
    ${button([...checked.values()].sort((one, other) => one.stored_ms - other.stored_ms || one.queue_offset - other.queue_offset),
      say`Resend selected (${count(checked.size)})`, checked.size, checked.size ? 'main-choice' : '')}</p>`;
  return html`<div class="title"><h2>${say`Dead letters of ${html`<a href=${to('groups', group)}>${group}</a>`}`}</h2>
      <span class="tally" title=${say`Neither resent nor purged`}>${say`${count(queue.open)} open of ${count(queue.messages)}`}</span>
      <p class="choices">${!isRemote && button('matching', say`Resend matching`, queue.open && canMatch)}
        ${button('all', say`Resend all`, queue.open)}${button('purge', say`Purge`, queue.open, 'danger')}</p></div>
    ${dialog === 'all' && html`<${ResendAll} group=${group} open=${queue.open} isRemote=${isRemote} onResent=${reload} onClose=${close} />`}
    ${dialog === 'matching' && html`<${ResendMatching} group=${group} like=${like} onResent=${reload} onClose=${close} />`}
    ${Array.isArray(dialog) && html`<${ResendSelected} group=${group} letters=${dialog} onResent=${noteResent} onClose=${close} />`}
    ${dialog === 'purge' && html`<${Sure} title=${say`Purge all open dead letters of group "${group}"?`} does=${say`Purge`} onClose=${close}
      work=${() => api.purge(group).finally(reload)} done=${(/** @type {{purged: number}} */ {purged}) => say`Purged ${deadLetters(purged)} of group "${group}".`}>
      <p>${say`They no longer count as open, and the doctor stops reporting them. They stay in the dead-letter queue until they expire.`}</p><//>`}
    <${Browser} topic=${queue.topic} query=${query} overview=${overview} now=${now} epoch=${epoch} tools=${selection}
      letters=${{checked, check, resent, resend: (/** @type {Message} */ message) => setDialog([message])}}
      page=${(/** @type {Record<string, string>} */ parameters) => to('letters', group, parameters)} />`;
}
