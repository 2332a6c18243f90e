// The message browser: the messages of a topic or of all topics, searched by the server and loaded page by page, beside the detail of one.

import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {NothingYet} from './connect.js';
import {count} from './format.js';
import {Lanes} from './lanes.js';
import {useFresh} from './live.js';
import {MessageDetail} from './message-detail.js';
import {conditions, Search} from './message-search.js';
import {MessageTable} from './message-table.js';
import {html, Nothing, Panel, Problem, save, useAction} from './parts.js';
import {NewRows, useSteady} from './steady.js';
import {backward, forward, useScrolling} from './trail.js';
import {say} from './words.js';

/** @import {Message, Overview} from './api-types.js' */
/** @typedef {import('./trail.js').Page} Page */
/** @typedef {import('./trail.js').Trail} Trail */

/** Messages of one request: for the list, and for a file. */
const [PAGE, FILE_PAGE] = [50, 1000];
/** Most messages of a file, which is built in the browser's memory. */
const FILE_MAX = 100_000;

/**
 * New messages appear by themselves, except while the list is paused, under the pointer, scrolled past its first page, or beside a detail.
 * The URL holds the search and the open message.
 * @param {{topic: string, query: URLSearchParams, page: (parameters: Record<string, string>) => string, overview: Overview | null,
 *   now: number, tools?: any, letters?: import('./message-table.js').LetterControls, epoch?: number}} props `topic` is empty for all; `page`
 *   returns the URL of this page with other parameters; the list starts over when `epoch` changes
 */
export function Browser({topic, query, page, overview, now, tools, letters, epoch = 0}) {
  const search = conditions(query);
  const isOldestFirst = query.get('order') === 'oldest';
  const areLanes = topic !== '' && query.get('view') === 'lanes';
  const isRemote = !!overview?.server.cluster;
  const id = query.get('id') ?? '';
  const link = (/** @type {Record<string, string>} */ changes) => page({...Object.fromEntries(query), ...changes});
  /** @returns {Promise<Page>} */
  const read = async (from = '', max = PAGE) => {
    const found = await api.messages(topic, {...search, newest: `${!isOldestFirst}`, max: `${max}`, [isOldestFirst ? 'since' : 'before']: from}, overview);
    return isOldestFirst ? {from, messages: found.messages, next: found.newer} : {from, messages: found.messages.toReversed(), next: found.older};
  };
  const scope = JSON.stringify([topic, search, isOldestFirst, epoch]);
  const [isPaused, setPaused] = useState(false);
  const [further, setFurther] = useState(/** @type {Trail & {scope: string} | null} */ (null));
  useEffect(() => setFurther(null), [scope]);
  const held = further?.scope === scope ? further : null;
  const {value, error} = useFresh(read, overview, scope);
  const steady = useSteady(value?.messages ?? [], (message) => message.offset_id, value && scope, isPaused || !!id || !!held);
  // The cursor that continues a frozen list is the one it had when it was last up to date.
  const cursor = useRef(value?.next);
  if (steady.added === 0) cursor.current = value?.next;
  const trail = held ?? {pages: value ? [{from: '', messages: steady.rows, next: cursor.current}] : [], passed: null};
  const latest = new Map(value?.messages.map((message) => [message.offset_id, message]));
  const messages = trail.pages.flatMap((one) => one.messages).map((message) => latest.get(message.offset_id) ?? message);
  const next = trail.pages.at(-1)?.next;
  const showLatest = () => {
    setFurther(null);
    steady.release();
  };

  const {busy, problem, run} = useAction();
  // After the first click, further pages load as the user scrolls.
  const {box, pin} = useScrolling(areLanes ? null : held);
  const load = (/** @type {boolean} */ isBack) => run(async () => {
    const moved = isBack ? await backward(trail, read) : forward(trail, await read(next ?? ''));
    pin();
    setFurther({...moved, scope});
    return moved.pages.flatMap((one) => one.messages);
  });
  const more = (/** @type {boolean} */ isBack) => html`<button type="button" class=${`more ${isBack ? 'earlier' : 'later'}`} disabled=${busy}
    onClick=${() => load(isBack)}>${isOldestFirst === isBack ? say`Load older messages` : say`Load newer messages`}</button>`;
  const download = (/** @type {string} */ ending) => run(async () => {
    const all = await read('', FILE_PAGE);
    while (all.next && all.messages.length < FILE_MAX) {
      const rest = await read(all.next, FILE_PAGE);
      all.messages.push(...rest.messages);
      all.next = rest.next;
    }
    save(`${topic || 'messages'}.${ending}`, all.messages);
    if (all.next) throw new Error(say`The export contains only the first ${count(all.messages.length)} messages.`);
  });

  const href = (/** @type {Message} */ message) => link({id: message.id, with: ''});
  const {open, choose, step} = useOpenRow(id, messages, href, box, async (isBack) => (!busy && (isBack ? trail.passed : next) ? load(isBack) : undefined));
  const close = () => {
    location.hash = link({id: '', with: ''});
    const row = /** @type {HTMLElement | null | undefined} */ (box.current?.querySelector('[aria-current] .opens'));
    // On a narrow screen the list is hidden until the detail is gone.
    addEventListener('hashchange', () => requestAnimationFrame(() => row?.focus()), {once: true});
  };
  useKeys({j: () => step(1), k: () => step(-1), p: () => setPaused((was) => !was), ...id && {Escape: close}});

  const isSearch = Object.keys(search).length > 0;
  const isUnused = value && !next && !error && !isSearch && !topic.startsWith('%');
  const empty = next ? say`No matches in the messages searched so far.` : isSearch ? say`No messages match.` : say`No messages.`;
  return html`<div class=${`browser ${id ? 'split' : ''}`}><${Panel} id="messages" title=${say`Messages`} tools=${tools}>
    <${Search} query=${query} link=${link} isRemote=${isRemote}>
      <button type="button" class=${`plain pause ${isPaused ? 'main-choice' : ''}`} aria-keyshortcuts="p" onClick=${() => setPaused(!isPaused)}>${isPaused ? say`Resume` : say`Pause`}</button><//>
    <p class="views">${!isRemote && html`<a href=${link({order: isOldestFirst ? '' : 'oldest'})}>${isOldestFirst ? say`Newest first` : say`Oldest first`}</a>`}
      ${topic && html`<a href=${link({view: areLanes ? '' : 'lanes'})}>${areLanes ? say`As a list` : say`By queue`}</a>`}
      <button type="button" class="link" disabled=${busy || messages.length === 0} onClick=${() => download('jsonl')}>${say`Export JSON Lines`}</button>
      <button type="button" class="link" disabled=${busy || messages.length === 0} onClick=${() => download('csv')}>${say`Export CSV`}</button>
      ${held && html`<button type="button" class="link" onClick=${showLatest}>${say`First page`}</button>`}
      <span class="shortcuts quiet wide"><kbd>j</kbd> ${say`next`} <kbd>k</kbd> ${say`previous`} <kbd>p</kbd> ${say`pause`}</span></p>
    <${Problem} problem=${problem} />
    <div class="rows" ref=${box} ...${steady.props}>
    <${NewRows} count=${steady.added} isAtLeast=${steady.added >= PAGE} onClick=${showLatest} />${trail.passed && more(true)}
    ${messages.length > 0 ? areLanes ? html`<${Lanes} messages=${isOldestFirst ? messages.toReversed() : messages} topic=${topic} overview=${overview} now=${now} />`
        : html`<${MessageTable} messages=${messages} open=${open} href=${href} onOpen=${choose} letters=${letters} now=${now} />`
      : isUnused ? html`<${NothingYet} overview=${overview} command=${`send '${topic || 'my-topic'}' hello`}>${say`No messages.`}<//>`
        : html`<${Nothing} error=${error}>${value && empty}<//>`}
    ${next && more(false)}</div><//>
    ${id && html`<${MessageDetail} id=${id} other=${query.get('with') ?? ''} link=${link} onStep=${step} onClose=${close} overview=${overview} now=${now} />`}</div>`;
}

/**
 * Tracks which row's detail is open, and steps to its neighbors. Rows can share a message ID, as a resent message does with its original.
 * @param {string} id the message ID in the URL @param {Message[]} messages @param {(message: Message) => string} href
 * @param {{current: HTMLElement | null}} box @param {(isBack: boolean) => Promise<Message[] | undefined>} load loads a further page, if there is one
 */
function useOpenRow(id, messages, href, box, load) {
  const [, setRenders] = useState(0);
  /** Set before the URL follows, so that quick keystrokes add up. */
  const chosen = useRef(/** @type {Message | null} */ (null));
  const hasStepped = useRef(false);
  useLayoutEffect(() => { if (!id) chosen.current = null; }, [id]);
  const same = messages.filter((message) => message.id === id);
  const open = same.find(({offset_id}) => offset_id === chosen.current?.offset_id) ?? same[0];
  const choose = (/** @type {Message} */ message) => {
    chosen.current = message;
    setRenders((renders) => renders + 1);
  };
  const step = async (/** @type {number} */ by) => {
    const isCurrent = chosen.current && location.hash === href(chosen.current);
    const from = (isCurrent ? chosen.current : open)?.offset_id;
    const neighbor = (/** @type {Message[]} */ all) => {
      const at = all.findIndex(({offset_id}) => offset_id === from);
      return all[at < 0 ? 0 : at + by];
    };
    const target = neighbor(messages) ?? neighbor(await load(by < 0) ?? []);
    if (!target) return;
    hasStepped.current = true;
    choose(target);
    if (from) location.replace(href(target));
    else location.hash = href(target);
  };
  useLayoutEffect(() => {
    if (!hasStepped.current || open?.offset_id !== chosen.current?.offset_id) return;
    hasStepped.current = false;
    const link = /** @type {HTMLElement | null | undefined} */ (box.current?.querySelector('[aria-current] .opens'));
    if (!document.activeElement?.closest('.detail-head')) link?.focus({preventScroll: true});
    link?.closest('tr')?.scrollIntoView({block: 'nearest'});
  });
  return {open, choose, step};
}

/** Handles single keys outside of fields and dialogs. Within the rows, the arrow keys stand for j and k. @param {Record<string, () => void>} handlers */
function useKeys(handlers) {
  const latest = useRef(handlers);
  latest.current = handlers;
  useLayoutEffect(() => {
    const press = (/** @type {KeyboardEvent} */ event) => {
      const target = /** @type {HTMLElement} */ (event.target);
      if (target.matches('input:not([type="checkbox"]), textarea, select') || event.ctrlKey || event.metaKey || event.altKey) return;
      const key = (target.closest('.rows') && {ArrowDown: 'j', ArrowUp: 'k'}[event.key]) || event.key;
      if (!Object.hasOwn(latest.current, key) || target.closest('dialog') || document.querySelector('dialog')) return;
      event.preventDefault();
      latest.current[key]();
    };
    document.addEventListener('keydown', press);
    return () => document.removeEventListener('keydown', press);
  }, []);
}
