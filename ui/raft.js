// A Raft group: who leads, who votes and who lags, live, and buttons that take members away.

import * as api from './api.js';
import {bytes, count} from './format.js';
import {Badge, html, Panel, Problem, useAction} from './parts.js';
import {say, sayCoded} from './words.js';

/** @import {RaftGroup} from './api-types.js' */

/** @param {RaftGroup & {troubles?: Record<string, import('./sentences.js').Sentence>}} props */
export function Raft({group, term, leader, elections, members, troubles = {}}) {
  const {busy, problem, run} = useAction();
  const button = (/** @type {string} */ label, /** @type {object} */ wish) => html`<button type="button" class="plain" disabled=${busy}
    onClick=${() => run(() => api.steer(wish))}>${label}</button>`;
  /** @type {Record<string, [string, string]>} */
  const roles = {
    leader: [say`leader`, 'good'], follower: [say`follower`, 'info'], candidate: [say`candidate`, 'warn'], learner: [say`learner`, 'warn'],
    removed: [say`removed`, ''], failed: [say`failed`, 'bad'], away: [say`away`, 'bad'],
  };
  const figure = (/** @type {number | null} */ value, text = count) => (value === null ? '–' : text(value));
  return html`<${Panel} id="raft" title=${say`Raft group`} tally=${group}>
    <table class="members"><thead><tr><th scope="col">Broker</th><th scope="col">${say`Role`}</th><th scope="col">${say`Vote`}</th>
        <th scope="col" class="number wide">${say`Committed index`}</th><th scope="col" class="number wide">${say`Applied index`}</th>
        <th scope="col" class="number">${say`Lacks`}</th></tr></thead>
      <tbody>${members.map(({id, role, votes, committed_index, applied_index, lag_bytes}) => html`<tr key=${id}><th scope="row">${id}</th>
        <td><${Badge} tone=${roles[role][1]}>${roles[role][0]}<//></td><td>${votes ? say`counts` : say`not yet`}</td>
        <td class="number wide">${figure(committed_index)}</td><td class="number wide">${figure(applied_index)}</td>
        <td class="number">${figure(lag_bytes, bytes)}</td></tr>`)}</tbody></table>
    <div class="inside">
      <p role="status">${leader ? say`${leader} leads in term ${term}.` : say`Nobody leads: that takes a majority.`} ${say`Elections so far: ${elections}.`}</p>
      ${Object.entries(troubles).map(([id, trouble]) => html`<p key=${id}>${id}: ${sayCoded(trouble)}</p>`)}
      <p class="choices">${leader && button(say`Stop the leader`, {stop: 'leader'})}
        ${members.map(({id, role}) => (role === 'away' ? button(say`Start ${id}`, {start: id}) : id !== leader && button(say`Stop ${id}`, {stop: id})))}</p>
      <${Problem} problem=${problem} /></div><//>`;
}
