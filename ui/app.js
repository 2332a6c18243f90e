// The console's frame: header, navigation, search and keyboard shortcuts.

import {render} from 'preact';
import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks';
import {SIGNED_OUT} from './api.js';
import {alertsOf, Brokers, NoBroker} from './brokers.js';
import {clientAddress, Connect, grpcAddress} from './connect.js';
import {span} from './format.js';
import {GroupPage} from './groups.js';
import {Hold} from './hold.js';
import {LessonLink, LessonPage} from './lessons.js';
import {LettersPage} from './letters.js';
import {LiveContext, useLive} from './live.js';
import {MessagesPage} from './messages.js';
import {onDemand} from './on-demand.js';
import {Dialog, html} from './parts.js';
import {FindPage, isUnused, ListPage, Outside, OverviewPage} from './overview.js';
import {currentRoute, to, useRoute} from './route.js';
import {AccessNotice, ApiLink, NeedsCluster, seesCluster, SignedIn, SignIn} from './session.js';
import {TailPage} from './tail.js';
import {TopicPage} from './topics.js';
import {language, say, sayCoded, translate} from './words.js';

/** @import {Overview} from './api-types.js' */
/** @typedef {import('./live.js').Live} Live */
/** @typedef {import('./route.js').Route} Route */

/** The pages that have a link in the frame, each with the key that leads there after `g`. @returns {[string, string, string][]} */
const places = () => [['', 'o', say`Overview`], ['topics', 't', say`Topics`], ['groups', 'g', say`Groups`], ['messages', 'm', say`Messages`],
  ['letters', 'd', say`Dead letters`], ['live', 'e', say`Live`], ['waiting', 'w', say`Delays and transactions`], ['clients', 'c', say`Clients`], ['lab', 'l', say`Lab`],
  ['access', 'a', say`Access`], ['lessons', 's', say`Lessons`]];

/** The pages that only a server has, not a cluster elsewhere. */
const OF_A_SERVER = ['live', 'waiting', 'clients', 'lab', 'access', 'lessons'];
/** The pages that need the permission Get on the cluster. */
const OF_THE_CLUSTER = ['clients', 'lab', 'lessons'];
/** The pages that work while no broker runs. */
const WITHOUT_A_BROKER = ['', 'lab', 'access', 'lessons'];

const AccessPage = onDemand(async () => (await import('./access/page.js')).AccessPage);
const ClientsPage = onDemand(async () => (await import('./on-demand/clients.js')).ClientsPage);
const LabPage = onDemand(async () => (await import('./on-demand/lab.js')).LabPage);
const WaitingPage = onDemand(async () => (await import('./on-demand/waiting.js')).WaitingPage);

const root = document.documentElement;

const isDark = () => (root.dataset.theme ? root.dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches);

/** Switches between light and dark; start.js reads the choice. */
function ThemeButton() {
  const [, setTheme] = useState('');
  const toggle = () => {
    const theme = isDark() ? 'light' : 'dark';
    localStorage.setItem('theme', root.dataset.theme = theme);
    setTheme(theme);
  };
  const label = isDark() ? say`Switch to the light theme` : say`Switch to the dark theme`;
  return html`<button type="button" class="plain theme" aria-label=${label} title=${label} onClick=${toggle}></button>`;
}

const isFinding = () => location.hash.startsWith(to('find'));

/** The search box. Its text is the user's: a render never writes it, and a navigation only if the URL then differs. */
function Search() {
  const box = useRef(/** @type {HTMLInputElement | null} */ (null));
  /** The page to which an empty search returns. */
  const former = useRef('');
  const find = () => {
    const text = box.current?.value.trim();
    if (isFinding()) {
      location.replace(text ? to('find', text) : former.current || to(''));
    } else if (text) {
      former.current = location.hash || to('');
      location.hash = to('find', text);
    }
  };
  useLayoutEffect(() => {
    const input = /** @type {HTMLInputElement} */ (box.current);
    // The route is read from the URL as it is now, which already has every keystroke.
    const follow = () => {
      const text = isFinding() ? currentRoute().name : '';
      if (input.value.trim() !== text) input.value = text;
    };
    follow();
    addEventListener('hashchange', follow);
    return () => removeEventListener('hashchange', follow);
  }, []);
  const key = (/** @type {KeyboardEvent} */ event) => {
    if (event.key !== 'Escape' || event.isComposing || !box.current) return;
    box.current.value = '';
    find();
  };
  return html`<label class="search"><span class="offscreen">${say`Search topics, groups and messages`}</span>
    <input type="search" ref=${box} placeholder=${say`Search by name, key or ID`} spellcheck=${false} autocomplete="off" onInput=${find} onKeyDown=${key} />
    <kbd aria-hidden="true">/</kbd></label>`;
}

/** Replaces the console with the sign-in form while the server wants credentials, so that no data of the former user remain. */
function Root() {
  const [code, setCode] = useState('');
  useLayoutEffect(() => {
    const ask = (/** @type {Event} */ event) => setCode((before) => before || /** @type {CustomEvent} */ (event).detail);
    document.addEventListener(SIGNED_OUT, ask);
    return () => document.removeEventListener(SIGNED_OUT, ask);
  }, []);
  if (!code) return html`<${App} />`;
  return html`<header><${Brand} /><div class="tools"><${LanguageButton} /><${ThemeButton} /></div></header><${SignIn} code=${code} onDone=${() => setCode('')} />`;
}

function App() {
  const live = useLive();
  const route = useRoute();
  const [dialog, setDialog] = useState('');

  useEffect(() => {
    let before = '';
    const key = (/** @type {KeyboardEvent} */ event) => {
      const target = /** @type {HTMLElement} */ (event.target);
      if (target.matches('input, textarea, select') || event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog')) return;
      const place = places().find(([, letter]) => before === 'g' && letter === event.key);
      before = place ? '' : event.key;
      if (place) location.hash = to(place[0]);
      else if (event.key === '?') setDialog('help');
      else if (event.key === '/') {
        event.preventDefault();
        /** @type {HTMLInputElement | null} */ (document.querySelector('nav .search input'))?.focus();
      }
    };
    document.addEventListener('keydown', key);
    return () => document.removeEventListener('keydown', key);
  }, []);

  const {overview, error} = live;
  if (!overview) {
    return html`<header><${Brand} /></header>${error && html`<main class="waiting"><p>${say`${error}. Retrying…`}</p></main>`}`;
  }
  const {server, broker} = overview;
  const close = () => setDialog('');
  const refusal = broker?.refusal_text && sayCoded(broker.refusal_text);
  // The Overview of an unused server has these instructions already.
  const canConnect = (clientAddress(overview) || grpcAddress(overview)) && !(route.page === '' && isUnused(overview));
  return html`<${LiveContext.Provider} value=${live}>
    <${Header} live=${live} overview=${overview} page=${route.page} onConnect=${canConnect ? () => setDialog('connect') : undefined} />
    <nav aria-label=${say`Pages`}>${places().filter(([page]) => !server.cluster || !OF_A_SERVER.includes(page)).map(([page, , name]) => html`<a key=${page} href=${to(page)}
        aria-current=${route.page === page ? 'page' : undefined}>${name}</a>`)}<${Search} /></nav>
    <main class=${error ? 'stale' : ''}>
      ${error && html`<p class="banner bad" role="alert">${say`${error}. The data below is out of date. Retrying…`}</p>`}
      <${Hold}>${refusal && html`<p class="banner bad" role="alert">${server.cluster ? refusal : say`The broker is rejecting messages: ${refusal}`}</p>`}<//>
      <${AccessNotice} access=${overview.access} page=${route.page} />
      <${Page} route=${route} live=${live} overview=${overview} />
    </main>
    ${dialog === 'help' && html`<${Help} onClose=${close} />`}
    ${dialog === 'connect' && html`<${Dialog} title=${say`Connect`} onClose=${close}><${Connect} overview=${overview} />
      <p class="choices"><button type="button" class="plain" onClick=${close}>${say`Close`}</button></p><//>`}
    <footer><span>rmq-lite ${server.version}</span> ${!server.cluster && html`<${ApiLink} href="/api/v1/openapi.json" name="openapi.json">API<//>
      ${seesCluster(overview) && html`<${ApiLink} href="/metrics" name="metrics.txt">${say`Metrics`}<//>`}`}
      <button type="button" class="link" onClick=${() => setDialog('help')}>${say`Keyboard shortcuts`}</button>
      ${broker && html`<span>${broker.store.path}</span>`}</footer><//>`;
}

/** @param {{route: Route, live: Live, overview: Overview}} props */
function Page({route: {page, name, query}, live, overview}) {
  if (!overview.broker && !WITHOUT_A_BROKER.includes(page)) return html`<${NoBroker} overview=${overview} /><${Brokers} overview=${overview} />`;
  if (page === 'topics' && name) return html`<${TopicPage} key=${name} name=${name} query=${query} live=${live} />`;
  if (page === 'groups' && name) return html`<${GroupPage} key=${name} name=${name} live=${live} />`;
  if (page === 'letters' && name) return html`<${LettersPage} key=${name} group=${name} query=${query} live=${live} />`;
  if (['topics', 'groups', 'letters'].includes(page)) return html`<${ListPage} key=${page} page=${page} query=${query} live=${live} />`;
  if (page === 'messages') return html`<${MessagesPage} id=${name} query=${query} live=${live} />`;
  if (page === 'find' && name.trim()) return html`<${FindPage} text=${name.trim()} live=${live} />`;
  if (overview.server.cluster && OF_A_SERVER.includes(page)) return html`<${Outside} />`;
  if (!seesCluster(overview) && OF_THE_CLUSTER.includes(page)) return html`<${NeedsCluster} title=${places().find(([one]) => one === page)?.[2]} />`;
  if (page === 'access') return html`<${AccessPage} name=${name} overview=${overview} />`;
  if (page === 'live') return html`<${TailPage} key=${query.get('topic')} topic=${query.get('topic') ?? ''} live=${live} />`;
  if (page === 'waiting') return html`<${WaitingPage} query=${query} live=${live} />`;
  if (page === 'clients') return html`<${ClientsPage} live=${live} />`;
  if (page === 'lab') return html`<${LabPage} live=${live} />`;
  if (page === 'lessons') return html`<${LessonPage} name=${name} />`;
  return html`<${OverviewPage} live=${live} overview=${overview} />`;
}

const LanguageButton = () => html`<button type="button" class="plain" lang=${language === 'zh' ? 'en' : 'zh-CN'} onClick=${translate}>${language === 'zh' ? 'English' : '中文'}</button>`;

const Brand = () => html`<a class="brand" href=${to('')}><img src="/icon.svg" alt="" width="28" height="28" /><h1>rmq-lite</h1></a>`;

/** The dot is green only if nothing is wrong. @param {{live: Live, overview: Overview, page: string, onConnect?: () => void}} props */
function Header({live: {error, now}, overview, page, onConnect}) {
  const {server, broker, brokers, local_brokers: local = []} = overview;
  const alerts = error ? [{tone: 'bad', text: say`not responding`}] : alertsOf(overview);
  const status = alerts.map(({text}) => text).join(' · ') || say`healthy`;
  const tone = alerts[0]?.tone ?? 'good';
  const named = broker ?? (local.length > 0 ? brokers.find(({address}) => local.some((one) => one.address === address)) : null);
  const others = new Set(brokers.map(({name}) => name).filter((name) => name !== named?.name)).size;
  return html`<header>
    <${Brand} />
    <div class="who">
      <a class=${`status ${tone}`} href=${to('')} title=${status}><span class=${`dot ${tone} ${error ? 'pulse' : ''}`}></span>${status}</a>
      ${server.skew_ms > 0 && html`<a class="quiet" href=${to('lab')}>${say`clock ${span(server.skew_ms)} ahead`}</a>`}
      ${named ? html`<span>${named.cluster} <span class="quiet">/</span> <b>${named.name}</b></span>` : local.length === 0 && html`<b>NameServer</b>`}
      ${named && others > 0 && html`<span class="quiet">${others === 1 ? say`and 1 more broker` : say`and ${others} more brokers`}</span>`}
      ${!error && broker && broker.started_ms !== null && broker.started_ms <= now && !(server.skew_ms > 0) && html`<span class="quiet up">${say`up ${span(now - broker.started_ms)}`}</span>`}
    </div>
    <div class="tools">
      ${!server.cluster && page !== 'lessons' && seesCluster(overview) && html`<${LessonLink} />`}
      ${onConnect && html`<button type="button" class="plain" onClick=${onConnect}>${say`Connect`}</button>`}
      <${SignedIn} access=${overview.access} />
      <${LanguageButton} />
      <${ThemeButton} />
    </div>
  </header>`;
}

/** @param {{onClose: () => void}} props */
const Help = ({onClose}) => html`<${Dialog} title=${say`Keyboard shortcuts`} onClose=${onClose}><table><tbody>
    <tr><td><kbd>/</kbd></td><td>${say`Search topics, groups and messages`}</td></tr>
    ${places().map(([page, letter, name]) => html`<tr key=${page}><td><kbd>g</kbd> <kbd>${letter}</kbd></td><td>${name}</td></tr>`)}
    <tr><td><kbd>j</kbd> <kbd>k</kbd></td><td>${say`Open the next or previous message`}</td></tr>
    <tr><td><kbd>p</kbd></td><td>${say`Pause or resume the list of messages`}</td></tr>
    <tr><td><kbd>Esc</kbd></td><td>${say`Close a dialog, or clear the search`}</td></tr>
    <tr><td><kbd>?</kbd></td><td>${say`Show this list`}</td></tr></tbody></table>
  <p class="choices"><button type="button" class="plain" onClick=${onClose}>${say`Close`}</button></p><//>`;

const place = document.getElementById('app');
place?.replaceChildren();
if (place) render(html`<${Root} />`, place);
