// The first page: the server at a glance, what looks wrong, topics, groups and dead letters; each of these lists as a
// page; and the page of a search.

import {useState} from 'preact/hooks';
import * as api from './api.js';
import {Chart} from './chart.js';
import {Connect} from './connect.js';
import {Doctor} from './doctor.js';
import {brief, bytes, clock, count, rate} from './format.js';
import {Groups} from './groups.js';
import {DeadLetterQueues} from './letters.js';
import {NEWS_MS, useFresh} from './live.js';
import {Badge, html, Narrow, Nothing, Panel, Tile} from './parts.js';
import {to} from './route.js';
import {GroupStates, Steps} from './timeline.js';
import {Topics} from './topics.js';
import {say} from './words.js';

/** @import {News, Overview, RegisteredBroker} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */

/** Says whether nobody has used the server yet. @param {Overview} overview */
export const isUnused = ({broker, totals}) => broker !== null && totals.topics + totals.groups === 0;

/** Why there is less to see of a cluster elsewhere than of a server that shows itself. */
export const Outside = () => html`<p class="notes quiet">${say`This cluster is asked from outside. What waits, what looks wrong, the clock and what consumers did with each message only the console of a server can tell.`}</p>`;

/** @param {{live: Live, address: string | null}} props */
export function OverviewPage({live, address}) {
  const {overview, history} = live;
  if (!overview) return null;
  const first = isUnused(overview);
  return html`${overview.broker && html`<${Glance} live=${live} />`}
    ${address && first && html`<${Connect} address=${address} first />`}
    ${overview.server.cluster ? html`<${Outside} />` : overview.broker && !first && html`<${Doctor} />`}
    ${!first && html`<div class="panels even"><${Panel} id="traffic" title=${say`Messages per second`}><${Chart} history=${history} /><//>
      <${Brokers} brokers=${overview.brokers} />${!overview.server.cluster && html`<${Recently} live=${live} />`}</div>`}
    <${Lists} live=${live} part="" />`;
}

/** Every broker that the NameServer knows. @param {{brokers: RegisteredBroker[]}} props */
const Brokers = ({brokers}) => html`<${Panel} id="brokers" title=${say`Brokers`} tally=${brokers.length}><table>
  <thead><tr><th scope="col">${say`Name`}</th><th scope="col" class="number">${say`Role`}</th></tr></thead>
  <tbody>${brokers.map(({cluster, name, id, address}) => html`<tr key=${address}><td title=${cluster}>${name}<span class="under">${address}</span></td>
    <td class="number">${id !== null && html`<${Badge} tone=${id === 0 ? 'good' : ''}>${id === 0 ? say`master` : say`slave ${id}`}<//>`}</td></tr>`)}</tbody></table><//>`;

/** One of the lists alone. @param {{page: string, query: URLSearchParams, live: Live}} props */
export function ListPage({page, query, live}) {
  const part = query.get('with') ?? '';
  return html`<div class="filter"><${Narrow} atOnce label=${say`Only with`} value=${part}
    onText=${(/** @type {string} */ text) => location.replace(to(page, '', {with: text}))} /></div><${Lists} live=${live} part=${part} only=${page} />`;
}

/** What has changed in the last minute. @param {{live: Live}} props */
function Recently({live: {news, now}}) {
  const recent = news.filter(({at_ms}) => Math.abs(now - at_ms) < NEWS_MS).sort((one, other) => other.at_ms - one.at_ms);
  const told = (/** @type {News} */ {what, name, count: number}) => {
    const link = html`<a href=${to({made: 'topics', deleted: 'find', members: 'groups', dead: 'letters'}[what], name)}>${name}</a>`;
    if (what === 'made') return say`Topic ${link} is new.`;
    if (what === 'deleted') return say`Topic ${link} was deleted.`;
    if (what === 'dead') return number === 1 ? say`${link} has given up on a message.` : say`${link} has given up on ${count(number)} messages.`;
    return number === 0 ? say`${link} has no member any more.` : number === 1 ? say`${link} has 1 member now.` : say`${link} has ${count(number)} members now.`;
  };
  return html`<${Panel} id="recent" title=${say`In the last minute`}>${recent.length === 0 && html`<${Nothing}>${say`Nothing so far.`}<//>`}<ul class="recent">
    ${recent.map((one) => html`<li><span class="quiet">${clock(one.at_ms, now)}</span> ${told(one)}</li>`)}</ul><//>`;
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
  return html`${only ? lists[only] : html`<div class="panels">${lists.topics}<div class="column">${lists.groups}${lists.letters}</div></div>`}
    <label class="toggle below"><input type="checkbox" checked=${system} onChange=${() => setSystem(!system)} />
      <span>${say`Show system, retry and dead letter topics`}</span></label>`;
}

/** Everything that has a name or a key like this. @param {{text: string, live: Live}} props */
export function FindPage({text, live}) {
  const {value, error} = useFresh(() => api.timeline(text), live.overview, text);
  return html`<${Panel} id="found" title=${html`${say`Messages with the id or key`} <code>${text}</code>`}>
    ${!value || value.length === 0 ? html`<${Nothing} error=${error}>${value && say`No message that can still be read has this id or key.`}<//>`
      : value.map(({id, topic, tag, body, body_bytes, steps, groups, history}) => html`<div class="inside" key=${id}>
        <p>${topic} <a href=${to('messages', id)}>${id}</a>${tag && html` <${Badge}>${tag}<//>`}
          <span class="under">${body === null ? say`${bytes(body_bytes)} that are no text` : body === '' ? say`no body` : html`<code class="body">${body}</code>`}</span></p>
        <${GroupStates} groups=${groups} /><${Steps} steps=${steps} history=${history} now=${live.now} /></div>`)}
    ${value?.[0]?.truncated && html`<p class="states quiet">${say`More messages have this key. The Messages page lists all of them.`}</p>`}<//>
    <${Lists} live=${live} part=${text} />`;
}

/** @param {{live: Live}} props */
function Glance({live: {overview, rates}}) {
  const replication = useFresh(async () => (overview?.server.cluster ? null : api.replication()), overview);
  const slaves = replication.value?.master?.slaves ?? [];
  const raft = replication.value?.raft;
  const apart = slaves.filter((slave) => !slave.in_sync);
  const {broker, totals: {messages: stored, outstanding, failed, groups_behind: late}} = /** @type {Overview} */ (overview);
  if (!broker) return null;
  const {store} = broker;
  const behind = late === 0 ? say`nobody is behind` : late === 1 ? say`1 group is behind` : say`${late} groups are behind`;
  return html`<div class="tiles">
    <${Tile} label=${say`In`} value=${`${rate(rates.in)}/s`} note=${say`${brief(broker.messages_in)} since start`} />
    <${Tile} label=${say`Out`} value=${`${rate(rates.out)}/s`} note=${say`${brief(broker.messages_out)} since start`} />
    <${Tile} label=${say`Messages`} value=${brief(stored)} note=${say`${bytes(store.log_bytes)} in the log`} />
    <${Tile} label=${say`Outstanding`} value=${brief(outstanding)} tone=${outstanding > 0 ? 'warn' : ''}
      note=${failed > 0 ? say`${behind}, ${brief(failed)} failed before` : behind} />
    <${Tile} label=${say`Clients`} value=${count(broker.producers + broker.consumers)}
      note=${say`${count(broker.producers)} sending, ${count(broker.consumers)} receiving`} />
    ${raft && html`<${Tile} label=${say`Raft group`} value=${html`<a href="#/lab">${raft.leader ?? say`nobody`}</a>`}
      tone=${raft.leader ? '' : 'warn'} note=${say`leads in term ${raft.term}`} />`}
    ${slaves.length > 0 && html`<${Tile} label=${say`Replication`} value=${say`${count(slaves.length - apart.length)} in sync`}
      tone=${apart.length > 0 ? 'warn' : ''} note=${say`${bytes(Math.max(...slaves.map((slave) => slave.lag_bytes)))} behind`} />`}
    <${Tile} label=${say`Disk free`} value=${bytes(store.disk_free_bytes)} note=${say`of ${bytes(store.disk_total_bytes)}`} />
  </div>`;
}
