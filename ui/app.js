// The console's frame: who is shown, where one can go, the search, and the keys.

import {render} from 'preact';
import {useEffect, useRef, useState} from 'preact/hooks';
import {ClientsPage} from './clients.js';
import {clientAddress, Connect} from './connect.js';
import {span} from './format.js';
import {GroupPage} from './groups.js';
import {LabPage} from './lab.js';
import {LessonPage} from './lessons.js';
import {LettersPage} from './letters.js';
import {useLive} from './live.js';
import {MessagePage, MessagesPage} from './messages.js';
import {Copy, Dialog, html, typed} from './parts.js';
import {FindPage, isUnused, ListPage, Outside, OverviewPage} from './overview.js';
import {to, useRoute} from './route.js';
import {TailPage} from './tail.js';
import {TopicPage} from './topics.js';
import {WaitingPage} from './waiting.js';
import {language, say, sayCoded, translate} from './words.js';

/** @import {Overview} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */
/** @typedef {import('./route.js').Route} Route */

/** The pages that have a link in the frame, each with the key that leads there after `g`. @returns {[string, string, string][]} */
const places = () => [['', 'o', say`Overview`], ['topics', 't', say`Topics`], ['groups', 'g', say`Groups`], ['messages', 'm', say`Messages`],
  ['letters', 'd', say`Dead letters`], ['live', 'e', say`Live`], ['waiting', 'w', say`Waiting`], ['clients', 'c', say`Clients`], ['lab', 'l', say`Lab`]];

/** The pages that only a server has, not a cluster elsewhere. */
const OF_A_SERVER = ['live', 'waiting', 'clients', 'lab'];

const root = document.documentElement;

/** Chooses light or dark, whichever is not shown now; start.js reads the choice. */
function repaint() {
  const isDark = root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  root.dataset.theme = isDark ? 'light' : 'dark';
  localStorage.setItem('theme', root.dataset.theme);
}

const isFinding = () => location.hash.startsWith(to('find'));

function App() {
  const live = useLive();
  const route = useRoute();
  const [connecting, setConnecting] = useState(false);
  const [helping, setHelping] = useState(false);
  const box = useRef(/** @type {HTMLInputElement | null} */ (null));
  /** Where the search began, and leads back to. */
  const former = useRef('');
  const find = (/** @type {string} */ text) => {
    const link = text.trim() ? to('find', text) : former.current || to('');
    if (isFinding()) {
      location.replace(link);
    } else {
      former.current = location.hash || to('');
      location.hash = link;
    }
  };

  useEffect(() => {
    let before = '';
    const key = (/** @type {KeyboardEvent} */ event) => {
      const target = /** @type {HTMLElement} */ (event.target);
      if (event.key === 'Escape' && target === box.current && isFinding()) location.hash = former.current;
      if (target.matches('input, textarea, select') || event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog')) return;
      const place = places().find(([, letter]) => before === 'g' && letter === event.key);
      before = place ? '' : event.key;
      if (place) location.hash = to(place[0]);
      else if (event.key === '?') setHelping(true);
      else if (event.key === '/') {
        event.preventDefault();
        box.current?.focus();
      }
    };
    document.addEventListener('keydown', key);
    return () => document.removeEventListener('keydown', key);
  }, []);

  const {overview, error} = live;
  if (!overview) {
    return html`<header><${Brand} /></header>${error && html`<main class="waiting"><p>${say`${error}. Trying again …`}</p></main>`}`;
  }
  const address = clientAddress(overview);
  const isFirst = route.page === '' && isUnused(overview);
  return html`
    <${Header} overview=${overview} error=${error} address=${address} connecting=${connecting || isFirst}
      onConnect=${isFirst ? undefined : () => setConnecting(!connecting)} />
    <nav aria-label=${say`Pages`}>${places().filter(([page]) => !overview.server.cluster || !OF_A_SERVER.includes(page)).map(([page, , name]) => html`<a key=${page} href=${to(page)}
        aria-current=${route.page === page ? 'page' : undefined}>${name}</a>`)}
      <label class="search"><span class="offscreen">${say`Find topics, groups and messages`}</span>
        <input type="search" ref=${box} value=${route.page === 'find' ? route.name : ''} placeholder=${say`Name, message id or key`} spellcheck=${false}
          autocomplete="off" onInput=${(/** @type {InputEvent} */ event) => find(typed(event))} />
        <kbd aria-hidden="true">/</kbd></label></nav>
    <main class=${error ? 'stale' : ''}>
      ${error && html`<p class="banner bad" role="alert">${say`${error}. The figures are old; trying again …`}</p>`}
      ${overview.broker?.refusal_text && html`<p class="banner bad" role="alert">${say`Messages are refused: ${sayCoded(overview.broker.refusal_text)}`}</p>`}
      ${address && connecting && !isFirst && html`<${Connect} address=${address} first=${false} />`}
      <${Page} route=${route} live=${live} address=${address} />
    </main>
    ${helping && html`<${Help} onClose=${() => setHelping(false)} />`}
    <footer><span>rmq-lite ${overview.server.version}</span> ${!overview.server.cluster && html`<a href="/api/v1/openapi.json">API</a> <a href="/metrics">${say`Metrics`}</a>`}
      <button type="button" class="link" onClick=${repaint}>${say`Light or dark`}</button>
      <button type="button" class="link" lang=${language === 'zh' ? 'en' : 'zh-CN'} onClick=${translate}>${language === 'zh' ? 'English' : '中文'}</button>
      <button type="button" class="link" onClick=${() => setHelping(true)}>${say`Keyboard`}</button>
      ${overview.broker && html`<span>${overview.broker.store.path}</span>`}</footer>`;
}

/** @param {{route: Route, live: Live, address: string | null}} props */
function Page({route: {page, name, query}, live, address}) {
  if (page === 'topics' && name) return html`<${TopicPage} key=${name} name=${name} query=${query} live=${live} />`;
  if (page === 'groups' && name) return html`<${GroupPage} key=${name} name=${name} live=${live} />`;
  if (page === 'letters' && name) return html`<${LettersPage} key=${name} group=${name} query=${query} live=${live} />`;
  if (['topics', 'groups', 'letters'].includes(page)) return html`<${ListPage} key=${page} page=${page} query=${query} live=${live} />`;
  if (page === 'messages') return name ? html`<${MessagePage} key=${name} id=${name} query=${query} live=${live} />` : html`<${MessagesPage} query=${query} live=${live} />`;
  if (page === 'find' && name.trim()) return html`<${FindPage} text=${name.trim()} live=${live} />`;
  if (live.overview?.server.cluster && OF_A_SERVER.includes(page)) return html`<${Outside} />`;
  if (page === 'live') return html`<${TailPage} key=${query.get('topic')} topic=${query.get('topic') ?? ''} live=${live} />`;
  if (page === 'waiting') return html`<${WaitingPage} query=${query} live=${live} />`;
  if (page === 'clients') return html`<${ClientsPage} live=${live} />`;
  if (page === 'lab') return html`<${LabPage} live=${live} />`;
  if (page === 'lessons' && !live.overview?.server.cluster) return html`<${LessonPage} name=${name} />`;
  return html`<${OverviewPage} live=${live} address=${address} />`;
}

const Brand = () => html`<a class="brand" href=${to('')}><img src="/icon.svg" alt="" width="28" height="28" /><h1>rmq-lite</h1></a>`;

/** @param {{overview: Overview, error: string | null, address: string | null, connecting: boolean,
 *   onConnect?: () => void}} props */
function Header({overview, error, address, connecting, onConnect}) {
  const {broker, brokers} = overview;
  const others = brokers.filter((other) => other.name !== broker?.name || other.id !== broker?.id).length;
  return html`<header>
    <${Brand} />
    <div class="who">
      <span class=${`dot ${error ? 'bad pulse' : 'good'}`} role="img" aria-label=${error ? say`no answer` : say`live`}></span>
      ${broker ? html`<span>${broker.cluster} <span class="quiet">/</span> <b>${broker.name}</b></span>
        ${broker.started_ms !== null && html`<span class="quiet up">${say`up ${span(overview.server.now_ms - broker.started_ms)}`}</span>`}`
        : html`<span>${brokers.length === 0 ? say`NameServer without brokers` : say`NameServer with ${brokers.length} brokers`}</span>`}
      ${overview.server.skew_ms > 0 && html`<a class="quiet" href=${to('lab')}>${say`clock ${span(overview.server.skew_ms)} ahead`}</a>`}
      ${broker && others > 0 && html`<span class="quiet">${others === 1 ? say`and 1 more broker` : say`and ${others} more brokers`}</span>`}
    </div>
    ${address && html`<div class="address">
      ${!connecting && html`<${Copy} text=${`NAMESRV_ADDR=${address}`} />`}
      ${onConnect && html`<button type="button" class="plain" aria-expanded=${connecting} onClick=${onConnect}>
        ${connecting ? say`Close` : say`Connect`}</button>`}
    </div>`}
  </header>`;
}

/** @param {{onClose: () => void}} props */
const Help = ({onClose}) => html`<${Dialog} title=${say`Keyboard`} onClose=${onClose}><table><tbody>
    <tr><td><kbd>/</kbd></td><td>${say`Find topics, groups and messages`}</td></tr>
    ${places().map(([page, letter, name]) => html`<tr key=${page}><td><kbd>g</kbd> <kbd>${letter}</kbd></td><td>${name}</td></tr>`)}
    <tr><td><kbd>?</kbd></td><td>${say`These keys`}</td></tr></tbody></table>
  <p class="choices"><button type="button" class="plain" onClick=${onClose}>${say`Close`}</button></p><//>`;

const place = document.getElementById('app');
place?.replaceChildren();
if (place) render(html`<${App} />`, place);
