// A Raft group: the role and lag of each member, with buttons that stop and start it.

import {useState} from 'preact/hooks';
import {StartBroker, StopBroker} from './brokers.js';
import {bytes, count} from './format.js';
import {Badge, html, Panel} from './parts.js';
import {say, sayCoded} from './words.js';

/** @import {RaftGroup} from './api-types.js' */

/** Each member has one row and one button, in a place that no election changes.
 * @param {RaftGroup & {troubles?: Record<string, import('./sentences.js').Sentence>}} props */
export function Raft({group, term, leader, elections, members, troubles = {}}) {
  const [stopping, setStopping] = useState('');
  /** @type {Record<string, [string, string]>} */
  const roles = {
    leader: [say`leader`, 'good'], follower: [say`follower`, 'info'], candidate: [say`candidate`, 'warn'], learner: [say`learner`, 'warn'],
    removed: [say`removed`, ''], failed: [say`failed`, 'bad'], away: [say`down`, 'bad'],
  };
  return html`<${Panel} id="raft" title=${say`Raft group`} tally=${group}>
    <table class="members"><thead><tr><th scope="col">${say`Member`}</th><th scope="col">${say`Role`}</th><th scope="col" class="wide">${say`Voter`}</th>
        <th scope="col" class="number wide">${say`Committed index`}</th><th scope="col" class="number wide">${say`Applied index`}</th>
        <th scope="col" class="number">${say`Replication lag`}</th><th scope="col"><span class="offscreen">${say`Action`}</span></th></tr></thead>
      <tbody>${members.map(({id, role, votes, committed_index, applied_index, lag_bytes}) => html`<tr key=${id}><th scope="row">${id}</th>
        <td><${Badge} tone=${roles[role][1]}>${roles[role][0]}<//></td><td class="wide">${votes ? say`yes` : say`no`}</td>
        <td class="number wide">${count(committed_index)}</td><td class="number wide">${count(applied_index)}</td><td class="number">${bytes(lag_bytes)}</td>
        <td class="number">${role === 'away' ? html`<${StartBroker} name=${id} />`
    : html`<button type="button" class="plain danger" aria-label=${say`Stop ${id}`} onClick=${() => setStopping(id)}>${say`Stop`}</button>`}</td></tr>`)}</tbody></table>
    <div class="inside">
      <p role="status">${leader ? say`${leader} is the leader in term ${term}.` : say`No leader. An election needs a majority of the voters.`} ${say`Elections so far: ${elections}.`}</p>
      ${Object.entries(troubles).map(([id, trouble]) => html`<p key=${id}>${id}: ${sayCoded(trouble)}</p>`)}</div>
    ${stopping && html`<${StopBroker} name=${stopping} onClose=${() => setStopping('')} />`}<//>`;
}
