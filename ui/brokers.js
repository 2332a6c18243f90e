// The health of the server as the header and the Overview show it, and the buttons that stop and start its brokers.

import * as api from './api.js';
import {bytes, count} from './format.js';
import {Badge, html, Nothing, Panel, Problem, report, Sure, useAction} from './parts.js';
import {NewRows, useSteady} from './steady.js';
import {say} from './words.js';

/** @import {LocalBroker, Overview, RegisteredBroker} from './api-types.js' */
/** @typedef {{tone: 'bad' | 'warn', text: string}} Alert */

/** @param {string} name `master`, `slave`, or a Raft member's name */
const brokerName = (name) => ({master: say`master`, slave: say`slave`})[name] ?? name;

/** Says whether the process has brokers, but none that serves its topics and groups. @param {Overview} overview */
const isMasterDown = ({broker, local_brokers = []}) => !broker && local_brokers.length > 0;

/** @param {LocalBroker} broker @returns {[string, string]} its state in words, and the tone */
function stateOf({state, voter}) {
  const isMember = voter !== null;
  return /** @type {Record<string, [string, string]>} */ ({
    healthy: [say`running`, 'good'], down: [say`down`, 'bad'], failed: [say`failed`, 'bad'], unknown: [say`unknown`, ''],
    paused: [say`replication paused`, 'warn'], delayed: [say`replication delayed`, 'warn'],
    behind: [isMember ? say`catching up` : say`slave out of sync`, 'warn'], disconnected: [isMember ? say`no leader` : say`not connected`, 'warn'],
  })[state];
}

/** Returns the problems of brokers and replication, the worst first. @param {Overview} overview @returns {Alert[]} */
export function brokerAlerts({broker, brokers, local_brokers: local = []}) {
  /** @type {Alert[]} */
  const alerts = [];
  const voters = local.filter(({voter}) => voter);
  const running = voters.filter(({state}) => state !== 'down' && state !== 'failed');
  if (voters.length > 0 && 2 * running.length <= voters.length) alerts.push({tone: 'bad', text: say`quorum lost`});
  else if (voters.length > 0 && !voters.some(({role}) => role === 'leader')) alerts.push({tone: 'bad', text: say`no leader`});
  for (const one of local) {
    if (one.state === 'healthy' || one.state === 'unknown' || (one.state === 'disconnected' && alerts.length > 0)) continue;
    const [state] = stateOf(one);
    const isNamed = one.voter !== null || one.state === 'down' || one.state === 'disconnected';
    alerts.push({tone: one.state === 'down' && one.role === 'master' ? 'bad' : 'warn', text: isNamed ? say`${brokerName(one.name)} ${state}` : state});
  }
  const others = brokers.filter(({name}) => local.length === 0 || (broker && name !== broker.name));
  for (const name of new Set(others.map((other) => other.name))) {
    if (!others.some((other) => other.name === name && other.id === 0)) alerts.push({tone: 'bad', text: say`${name} has no master`});
  }
  if (local.length + brokers.length === 0) alerts.push({tone: 'warn', text: say`no brokers registered`});
  return alerts;
}

/** Returns all problems of the server and its groups, the worst first. @param {Overview} overview @returns {Alert[]} */
export function alertsOf(overview) {
  const {groups_blocked: blocked, groups_unhealthy: unhealthy} = overview.totals;
  const alerts = brokerAlerts(overview);
  if (overview.broker?.refusal_text) alerts.push({tone: 'bad', text: overview.server.cluster ? say`broker unreachable` : say`rejecting messages`});
  if (overview.server.rejects_connections) alerts.push({tone: 'bad', text: say`rejecting connections`});
  if (blocked > 0) alerts.push({tone: 'bad', text: blocked === 1 ? say`1 group blocked` : say`${count(blocked)} groups blocked`});
  if (unhealthy > 0) alerts.push({tone: 'warn', text: unhealthy === 1 ? say`1 group needs attention` : say`${count(unhealthy)} groups need attention`});
  return [...alerts.filter(({tone}) => tone === 'bad'), ...alerts.filter(({tone}) => tone === 'warn')];
}

/** Starts a stopped broker. @param {{name: string, id?: string}} props `id` is its name in the API */
export function StartBroker({name, id = name}) {
  const {busy, problem, run} = useAction();
  const start = () => run(async () => {
    await api.steer({start: id});
    report(say`Started broker "${name}".`);
  });
  return html`<button type="button" class="plain" disabled=${busy} aria-label=${say`Start ${brokerName(name)}`} onClick=${start}>${say`Start`}</button>
    <${Problem} problem=${problem} />`;
}

/** Asks before a broker is stopped. @param {{name: string, id?: string, onClose: () => void}} props `id` is its name in the API */
export const StopBroker = ({name, id = name, onClose}) => html`<${Sure} title=${say`Stop broker "${name}"?`} does=${say`Stop`} onClose=${onClose}
  work=${() => api.steer({stop: id})} done=${say`Stopped broker "${name}".`}><p>${say`Its clients are disconnected. It keeps its data, and you can start it again.`}</p><//>`;

/** @typedef {{key: string, name: string, address: string | null, role: string, state: [string, string], local?: LocalBroker}} Row */

/** The brokers of this process, running or not, then all others that the NameServer knows. @param {Overview} overview @returns {Row[]} */
function rowsOf({broker, brokers, local_brokers: local = []}) {
  const roles = {master: say`master`, slave: say`slave`, leader: say`leader`, follower: say`follower`, learner: say`learner`};
  const isRaft = local.some(({voter}) => voter !== null);
  const isLocal = (/** @type {RegisteredBroker} */ {name, address}) => (isRaft && name === broker?.name) || local.some((one) => one.address === address);
  const prefix = broker?.name ?? brokers.find(isLocal)?.name;
  return [
    ...local.map((one) => ({
      key: one.name, name: isRaft ? one.name : prefix ?? brokerName(one.name), address: one.address, role: one.role ? roles[one.role] : '–', state: stateOf(one), local: one,
    })),
    ...brokers.filter((other) => !isLocal(other)).map(({name, id, address, member}) => ({
      key: address, name: member ? `${name} ${member}` : name, address,
      role: id === null ? '–' : member ? (id === 0 ? roles.leader : roles.follower) : id === 0 ? roles.master : say`slave ${id}`,
      state: /** @type {[string, string]} */ ([say`registered`, '']),
    })),
  ];
}

/** @param {{overview: Overview}} props */
export function Brokers({overview}) {
  const {rows, added, isGone, release, props} = useSteady(rowsOf(overview), (row) => row.key);
  const {busy, problem, run} = useAction();
  const resume = () => run(async () => {
    await api.steer({paused: false, lag_ms: 0});
    report(say`Resumed replication.`);
  });
  const action = (/** @type {LocalBroker} */ {name, state, control_name: id}) => (state === 'down' && id ? html`<${StartBroker} name=${name} id=${id} />`
    : (state === 'paused' || state === 'delayed') && html`<button type="button" class="plain" disabled=${busy} onClick=${resume}>${say`Resume replication`}</button>`);
  return html`<${Panel} id="brokers" title=${say`Brokers`} tally=${rows.length}>
    ${rows.length === 0 ? html`<${Nothing}>${say`No brokers are registered with this NameServer.`}<//>` : html`<div ...${props}><${NewRows} count=${added} onClick=${release} />
      <table class="brokers"><thead><tr><th scope="col">${say`Name`}</th><th scope="col">${say`Role`}</th><th scope="col">${say`State`}</th>
        <th scope="col"><span class="offscreen">${say`Action`}</span></th></tr></thead>
      <tbody>${rows.map((row) => {
    const {key, name, address, role, state: [state, tone], local} = row;
    return html`<tr key=${key}><th scope="row">${name}<span class="under">${address ?? '–'}</span></th><td>${role}</td>
          <td>${isGone(row) ? html`<${Badge} tone="bad">${say`not registered`}<//>` : html`<${Badge} tone=${tone}>${state}<//>`}
            ${!!local?.lag_bytes && html`<span class="under">${say`lag ${bytes(local.lag_bytes)}`}</span>`}</td>
          <td class="number">${local && action(local)}</td></tr>`;
  })}</tbody></table></div>`}<${Problem} problem=${problem} /><//>`;
}

/** Replaces a page that needs a running broker. @param {{overview: Overview}} props */
export function NoBroker({overview}) {
  const isRaft = overview.local_brokers?.some(({voter}) => voter !== null);
  const text = overview.server.cluster ? say`No master is registered with this cluster's NameServer, so there are no topics, groups or messages to show.`
    : !isMasterDown(overview) ? say`This process runs only a NameServer. To see topics, groups and messages, open a broker's console.`
    : isRaft ? say`All Raft members of this process are down. Start them to see topics, groups and messages.`
      : say`The master is down. Start it to see topics, groups and messages.`;
  return html`<p class=${`banner ${isMasterDown(overview) ? 'bad' : 'warn'}`} role="alert">${text}</p>`;
}
