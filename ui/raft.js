// A Raft group: who leads, who votes and who lags, live, and buttons that take members away.

import {useEffect, useState} from 'preact/hooks';
import * as api from './api.js';
import {bytes, count} from './format.js';
import {html, Panel, Problem, Table, useAction} from './parts.js';
import {say, sayRefusal} from './words.js';

/** Pause between two looks, for a group under load changes all the time; and after the server did not answer. */
const PAUSE_MS = 250;
const RETRY_MS = 2000;

/** @param {api.RaftGroup} first */
function useGroup(first) {
  const [group, setGroup] = useState(first);
  useEffect(() => {
    const leaving = new AbortController();
    const follow = async (/** @type {number} */ since) => {
      const now = await api.raftChange(since, leaving.signal).catch(() => null);
      if (leaving.signal.aborted) return;
      if (now?.raft) setGroup(now.raft);
      setTimeout(follow, now?.raft ? PAUSE_MS : RETRY_MS, now?.version ?? 0);
    };
    follow(0);
    return () => leaving.abort();
  }, []);
  return group;
}

/** @param {{first: api.RaftGroup}} props */
export function Raft({first}) {
  const {group, term, leader, elections, members} = useGroup(first);
  const {busy, problem, run} = useAction();
  const button = (/** @type {string} */ label, /** @type {object} */ wish) => html`<button type="button" class="plain" disabled=${busy}
    onClick=${() => run(() => api.steer(wish))}>${label}</button>`;
  /** @type {Record<string, [string, string]>} */
  const roles = {
    leader: [say`leader`, 'good'], follower: [say`follower`, 'info'], candidate: [say`candidate`, 'warn'], learner: [say`learner`, 'warn'],
    removed: [say`removed`, ''], failed: [say`failed`, 'bad'], away: [say`away`, 'bad'],
  };
  /** @returns {import('./parts.js').Column<api.RaftMember>} */
  const figure = (/** @type {string} */ label, /** @type {'committed_index' | 'applied_index' | 'lag_bytes'} */ name, shown = count) => (
    {label, number: true, wide: name !== 'lag_bytes', of: (member) => member[name] ?? -1, cell: (member) => (member[name] === null ? '–' : shown(member[name] ?? 0))});
  /** @type {import('./parts.js').Column<api.RaftMember>[]} */
  const columns = [
    {label: 'Broker', of: ({id}) => id},
    {label: say`Role`, of: ({role}) => role, cell: ({role}) => html`<span class="badge ${roles[role][1]}">${roles[role][0]}</span>`},
    {label: say`Vote`, of: ({votes}) => (votes ? say`counts` : say`not yet`)},
    figure(say`Committed index`, 'committed_index'), figure(say`Applied index`, 'applied_index'), figure(say`Lacks`, 'lag_bytes', bytes),
  ];
  return html`<${Panel} id="raft" title=${say`Raft group`} tally=${group}>
    <${Table} rows=${members} id=${(/** @type {api.RaftMember} */ {id}) => id} columns=${columns} sort=${[0, false]} caption=${say`Raft group`} />
    <div class="inside">
      <p role="status">${leader ? say`${leader} leads in term ${term}.` : say`Nobody leads: that takes a majority.`} ${say`Elections so far: ${elections}.`}</p>
      ${members.map(({id, trouble}) => trouble && html`<p key=${id}>${id}: ${sayRefusal(trouble)}</p>`)}
      <p class="choices">${leader && button(say`Stop the leader`, {stop: 'leader'})}
        ${members.map(({id, role}) => (role === 'away' ? button(say`Start ${id}`, {start: id}) : id !== leader && button(say`Stop ${id}`, {stop: id})))}</p>
      <${Problem} problem=${problem} /></div><//>`;
}
