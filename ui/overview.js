// The Overview: totals, findings, history, brokers, topics, groups and dead letters. Also each list as a page, and search results.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {brokerAlerts, Brokers, NoBroker} from './brokers.js';
import {History} from './chart.js';
import {Welcome} from './connect.js';
import {Doctor} from './doctor.js';
import {brief, bytes, clock, count, rate} from './format.js';
import {Groups} from './groups.js';
import {Hold} from './hold.js';
import {DeadLetterQueues} from './letters.js';
import {NEWS_MS, useFresh} from './live.js';
import {Badge, html, Narrow, Nothing, Panel, Tile} from './parts.js';
import {to} from './route.js';
import {seesCluster} from './session.js';
import {NewRows, useSteady} from './steady.js';
import {GroupStates, Steps} from './timeline.js';
import {Topics} from './topics.js';
import {say} from './words.js';

/** @import {News, Overview} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** Says whether the server is ready and has no topics or groups yet. @param {Overview} overview */
export const isUnused = (overview) => overview.broker !== null && !overview.access?.restricted && overview.totals.topics + overview.totals.groups === 0
  && !brokerAlerts(overview).some(({tone}) => tone === 'bad');

/** Explains why a remote cluster shows less than a server's own console. */
export const Outside = () => html`<p class="notes quiet">${say`This console is connected to a remote cluster. Delayed and half messages, doctor findings, history, the clock and message timelines are available only in an rmq-lite server's own console.`}</p>`;

/** @param {{live: Live, overview: Overview}} props */
export function OverviewPage({live, overview}) {
  const {broker, server, local_brokers: local = []} = overview;
  const problems = brokerAlerts(overview).map(({text}) => text).join();
  const isNew = isUnused(overview);
  const showsDetails = !isNew || problems !== '';
  const isServer = local.length > 0;
  return html`<${Hold}>${broker ? html`<${Glance} live=${live} overview=${overview} />` : !isServer && html`<${NoBroker} overview=${overview} />`}
      ${server.cluster ? html`<${Outside} />` : isServer && showsDetails && html`<${Doctor} key=${`${problems} ${overview.totals.groups_blocked}`} />`}
      ${isNew && html`<${Welcome} overview=${overview} />`}<//>
    ${!isNew && (broker || isServer) && seesCluster(overview) && html`<div class="block"><${History} /></div>`}
    <${Hold}>${(showsDetails || local.length > 1 || overview.brokers.length > 1) && html`<div class="panels even"><${Brokers} overview=${overview} />${isServer && html`<${Recently} live=${live} />`}</div>`}<//>
    ${broker && html`<${Lists} live=${live} part="" />`}`;
}

/** One of the lists alone. @param {{page: string, query: URLSearchParams, live: Live}} props */
export function ListPage({page, query, live}) {
  const part = query.get('with') ?? '';
  return html`<div class="filter"><${Narrow} atOnce label=${say`Filter by name`} value=${part}
    onText=${(/** @type {string} */ text) => location.replace(to(page, '', {with: text}))} /></div><${Lists} live=${live} part=${part} only=${page} />`;
}

/** What has changed in the last minute. @param {{live: Live}} props */
function Recently({live: {news, now}}) {
  const recent = news.filter(({at_ms}) => Math.abs(now - at_ms) < NEWS_MS).sort((one, other) => other.at_ms - one.at_ms);
  const keyOf = (/** @type {News} */ {at_ms, what, name, count: number}) => `${at_ms} ${what} ${name} ${number}`;
  const {rows, added, release, props} = useSteady(recent, keyOf);
  const describe = (/** @type {News} */ {what, name, count: number}) => {
    const link = html`<a href=${to({made: 'topics', deleted: 'find', members: 'groups', dead: 'letters'}[what], name)}>${name}</a>`;
    if (what === 'made') return say`Topic ${link} was created.`;
    if (what === 'deleted') return say`Topic ${link} was deleted.`;
    if (what === 'dead') return number === 1 ? say`Group ${link} has 1 new dead letter.` : say`Group ${link} has ${count(number)} new dead letters.`;
    return number === 0 ? say`Group ${link} went offline.`
      : number === 1 ? say`Group ${link} now has 1 consumer.` : say`Group ${link} now has ${count(number)} consumers.`;
  };
  return html`<${Panel} id="recent" title=${say`Recent activity`}><div ...${props}><${NewRows} count=${added} onClick=${release} />
    ${rows.length === 0 ? html`<${Nothing}>${say`No changes to topics or groups in the last minute.`}<//>` : html`<ul class="recent" tabindex="0" aria-labelledby="recent">
      ${rows.map((one) => html`<li key=${keyOf(one)}><span class="quiet">${clock(one.at_ms, now)}</span> ${describe(one)}</li>`)}</ul>`}</div><//>`;
}

/** Topics, groups and dead letters whose name has this part. @param {{live: Live, part: string, only?: string}} props */
function Lists({live, part, only}) {
  const [system, setSystem] = useState(false);
  const filter = {contains: part, own: `${!system}`};
  /** @type {Record<string, any>} */
  const lists = {
    topics: html`<${Topics} filter=${filter} live=${live} />`,
    groups: html`<${Groups} filter=${filter} live=${live} />`,
    letters: html`<${DeadLetterQueues} filter=${filter} live=${live} />`,
  };
  if (only === 'letters') return lists.letters;
  return html`${only ? lists[only] : html`<div class="panels"><${Hold}>${lists.topics}<//><div class="column"><${Hold}>${lists.groups}<//>${lists.letters}</div></div>`}
    <label class="toggle below"><input type="checkbox" checked=${system} onChange=${() => setSystem(!system)} />
      <span>${only === 'groups' ? say`Show system groups` : say`Show system, retry and dead-letter topics`}</span></label>`;
}

/** Everything that has a name or a key like this. @param {{text: string, live: Live}} props */
export function FindPage({text, live}) {
  const {value, error} = useFresh(() => api.timeline(text), live.overview, text);
  return html`<${Hold}><div class="block"><${Panel} id="found" title=${html`${say`Messages with the ID or key`} <code>${text}</code>`}>
    ${!value || value.length === 0 ? html`<${Nothing} error=${error}>${value && say`No stored message has this ID or key.`}<//>`
      : value.map(({id, topic, tag, body, body_bytes, steps, groups, history}) => html`<div class="inside" key=${id}>
        <p>${say`${html`<a href=${to('messages', id)}>${id}</a>`} in topic ${html`<a href=${to('topics', topic)}>${topic}</a>`}`}${tag && html` <${Badge} tone="info">${tag}<//>`}
          <span class="under">${body === null ? say`binary, ${bytes(body_bytes)}` : body === '' ? say`empty body` : html`<code class="body">${body}</code>`}</span></p>
        <${GroupStates} groups=${groups} steps=${steps} now=${live.now} /><${Steps} steps=${steps} history=${history} now=${live.now} /></div>`)}
    ${value?.[0]?.truncated && html`<p class="states quiet">${say`More messages have this key. The Messages page lists all of them.`}</p>`}<//></div><//>
    <${Lists} live=${live} part=${text} />`;
}

/** @param {{live: Live, overview: Overview}} props */
function Glance({live: {rates}, overview}) {
  const {broker, totals: {messages: stored, outstanding, failed, groups_behind: waiting, groups_blocked: blocked, groups_unhealthy: unhealthy}} = overview;
  if (!broker) return null;
  const {store} = broker;
  const groups = blocked > 0 ? (blocked === 1 ? say`1 group blocked` : say`${count(blocked)} groups blocked`)
    : waiting === 0 ? (overview.server.cluster ? say`no lag` : say`all caught up`) : waiting === 1 ? say`in 1 group` : say`in ${count(waiting)} groups`;
  const pending = html`<${Tile} label=${say`Pending`} value=${brief(outstanding)} tone=${blocked > 0 ? 'bad' : unhealthy > 0 && outstanding > 0 ? 'warn' : ''}
    note=${failed > 0 ? say`${groups}, ${brief(failed)} retrying` : groups} />`;
  const counted = say`Includes retries and dead letters, but no messages that are still delayed or uncommitted`;
  if (!seesCluster(overview)) return html`<div class="tiles"><${Tile} label=${say`Messages`} title=${counted} value=${brief(stored)} />${pending}</div>`;
  return html`<div class="tiles">
    <${Tile} label=${say`In`} value=${`${rate(rates.in)}/s`} note=${say`${brief(broker.messages_in)} since start`} />
    <${Tile} label=${say`Out`} value=${`${rate(rates.out)}/s`} note=${say`${brief(broker.messages_out)} since start`} />
    <${Tile} label=${say`Messages`} title=${counted} value=${brief(stored)} note=${say`commit log ${bytes(store.log_bytes)}`} />
    ${pending}
    <${Tile} broad label=${say`Clients`} value=${count(broker.producers + broker.consumers)}
      note=${say`${count(broker.producers)} producing, ${count(broker.consumers)} consuming`} />
    <${Replication} overview=${overview} />
    <${Tile} label=${say`Free disk space`} value=${bytes(store.disk_free_bytes)} note=${say`of ${bytes(store.disk_total_bytes)}`} />
  </div>`;
}

/** The tile of a Raft group, or of a master and its slave. @param {{overview: Overview}} props */
function Replication({overview}) {
  const local = overview.local_brokers ?? [];
  const [alert] = brokerAlerts({...overview, brokers: []});
  if (local.some(({voter}) => voter !== null)) {
    const leader = local.find(({role}) => role === 'leader');
    return html`<${Tile} label=${say`Raft leader`} value=${html`<a href=${to('lab')}>${leader?.name ?? say`none`}</a>`} tone=${alert?.tone}
      note=${alert?.text ?? say`${local.length} members`} />`;
  }
  const replica = local.find(({state}) => state !== 'healthy') ?? local.find(({role}) => role === 'slave');
  if (!replica) return null;
  /** @type {Record<string, string>} */
  const states = {healthy: say`in sync`, paused: say`paused`, delayed: say`slowed`, down: say`down`, disconnected: say`down`, behind: say`out of sync`};
  return html`<${Tile} label=${say`Replication`} value=${states[replica.state]} tone=${alert?.tone}
    note=${replica.lag_bytes === null ? alert?.text : say`lag ${bytes(replica.lag_bytes)}`} />`;
}
