// Keeps the page fresh: the server tells when something has changed, and counters become rates here.

import {createContext} from 'preact';
import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {say} from './words.js';

/** @import {Changed, News, Overview} from './api-types.js' */
/** @typedef {{in: number, out: number}} Rates messages per second */
/** @typedef {{overview: Overview | null, error: string | null, rates: Rates, history: {at: number, in: number | null, out: number | null}[], news: News[], now: number}} Live
 *   `overview` is a new object after each change; `now` is the server's clock, and keeps running between responses; `history` is only
 *   for a remote cluster, which records none */

/** How often times and the chart move on, and a server that does not answer is tried again. */
const INTERVAL_MS = 1000;
/** How many seconds of a remote cluster's rates are kept. */
const HISTORY = 3600;
const NEWS_MAX = 8;
/** How long something is news. */
export const NEWS_MS = 60_000;
/** Rates are averages over this many answers, so that they do not flicker. */
const WINDOW = 3;

/** Has an event for each thing that the server calls old. */
const changes = new EventTarget();
/** Since when no change was missed, and how far apart they are told. */
const stream = {since: 0, pause: INTERVAL_MS};

/** Gives components the page's one `Live`. */
export const LiveContext = createContext(/** @type {Live} */ ({}));

/** @returns {Live} */
export function useLive() {
  const {value, error, again} = useFresh(look, null, '', 'figures');
  const [news, setNews] = useState(/** @type {News[]} */ ([]));
  const [history, setHistory] = useState(/** @type {Live['history']} */ ([]));
  const [, setSeconds] = useState(0);
  const overview = value?.overview ?? null;
  const broker = overview?.broker;
  // After a restart or an election, the counters are another broker's.
  const counter = `${broker?.address} ${broker?.started_ms}`;
  const rates = {in: Math.max(0, useRate(overview, broker?.messages_in, counter)), out: Math.max(0, useRate(overview, broker?.messages_out, counter))};
  const latest = useRef({rates, error, overview});
  latest.current = {rates, error, overview};
  useEffect(() => {
    /** @type {EventSource | null} */
    let source = null;
    const close = () => {
      source?.close();
      source = null;
    };
    const listen = () => {
      if (document.hidden) close();
      if (document.hidden || source) return;
      stream.since = performance.now();
      source = api.events('events?changes=true');
      let isFirst = true;
      source.addEventListener('changed', ({data}) => {
        const changed = /** @type {Changed} */ (JSON.parse(data));
        stream.pause = changed.pause_ms;
        // A stream begins with the last minute, of which an earlier one may have told.
        const retold = isFirst ? changed.news : [];
        isFirst = false;
        const stays = (/** @type {News} */ old) => !retold.some(({what, name}) => what === old.what && name === old.name);
        setNews((before) => [...changed.news, ...before.filter(stays)].slice(0, NEWS_MAX));
        for (const what of changed.what) changes.dispatchEvent(new Event(what));
      });
      // A browser would give up after a refusal, such as that of a server that starts; and it does not say what is wrong.
      source.onerror = () => {
        close();
        again();
      };
    };
    const timer = setInterval(() => {
      if (document.hidden) return;
      listen();
      if (latest.current.error) again();
      setSeconds((seconds) => seconds + 1);
      if (latest.current.overview?.server.cluster) setHistory((before) => withRates(before, latest.current.error ? null : latest.current.rates));
    }, INTERVAL_MS);
    document.addEventListener('visibilitychange', listen);
    // A change of one's own does not wait for the stream's pause.
    document.addEventListener(api.CHANGED, again);
    listen();
    return () => {
      close();
      clearInterval(timer);
      document.removeEventListener('visibilitychange', listen);
      document.removeEventListener(api.CHANGED, again);
    };
  }, []);
  const now = value ? Math.round(value.overview.server.now_ms + (Date.now() - value.at) * value.overview.server.scale) : 0;
  return {overview, error, rates, history, news, now};
}

/** Appends the current rates, or a gap if they are unknown or the page was hidden. @param {Live['history']} history @param {Rates | null} rates */
function withRates(history, rates) {
  const at = Date.now();
  const isKnown = rates && at - (history.at(-1)?.at ?? 0) < 3 * INTERVAL_MS;
  return [...history.slice(1 - HISTORY), {at, ...isKnown ? rates : {in: null, out: null}}];
}

async function look() {
  try {
    return {overview: await api.overview(), at: Date.now()};
  } catch (cause) {
    const silent = cause instanceof TypeError || cause instanceof DOMException;
    throw new Error(silent ? say`The server is not responding` : say`The server reported an error (${/** @type {Error} */ (cause).message})`);
  }
}

/** Returns how much a counter in a response grows per second.
 * @param {object | null} answer @param {number | null} [count] @param {string} [counter] identifies the counter; when it changes, the rate starts over */
export function useRate(answer, count, counter = '') {
  const kept = useRef(/** @type {{answer: object, at: number, count: number}[]} */ ([]));
  const known = useRef(counter);
  if (known.current !== counter) [known.current, kept.current] = [counter, []];
  if (!answer || typeof count !== 'number') return 0;
  const at = performance.now();
  const before = kept.current.at(-1);
  // While the server tells of no change, its figures stand still.
  const wasStill = !before || at - before.at > 2 * stream.pause;
  if (before?.answer !== answer) {
    const earlier = !before || before.at < stream.since ? [] : wasStill ? [{...before, at: at - stream.pause}] : kept.current.slice(-WINDOW);
    kept.current = [...earlier, {answer, at, count}];
  } else if (wasStill) {
    return 0;
  }
  const [first, last] = [kept.current[0], kept.current[kept.current.length - 1]];
  return (1000 * (last.count - first.count)) / Math.max(last.at - first.at, INTERVAL_MS);
}

/**
 * Reads something again whenever `tick` changes; keeps the last answer while the next is on its way. What `key` names is
 * what is read: when it changes, the last answer is forgotten.
 * @template T
 * @param {() => Promise<T>} load
 * @param {unknown} tick
 * @param {string} [key]
 * @param {Changed['what'][0]} [subject] it is also read again when the server calls this old
 * @returns {{value: T | null, error: string | null, again: () => void}}
 */
export function useFresh(load, tick, key = '', subject) {
  const [state, setState] = useState(/** @type {{value: T | null, error: string | null, key: string}} */ ({
    value: null, error: null, key,
  }));
  const [asked, setAsked] = useState(0);
  const again = () => setAsked((count) => count + 1);
  const wanted = useRef({key, isAsking: false, isStale: false});
  if (wanted.current.key !== key) wanted.current = {key, isAsking: false, isStale: false};
  useEffect(() => () => { wanted.current = {key: '', isAsking: true, isStale: false}; }, []);
  useLayoutEffect(() => {
    if (!subject) return undefined;
    changes.addEventListener(subject, again);
    return () => changes.removeEventListener(subject, again);
  }, []);
  // Before the paint, so that the answer is on its way meanwhile.
  useLayoutEffect(() => {
    const turn = wanted.current;
    if (turn.isAsking) {
      turn.isStale = true;
      return;
    }
    turn.isAsking = true;
    const isMeant = () => wanted.current === turn;
    load().then(
      (value) => { if (isMeant()) setState({value, error: null, key}); },
      (cause) => { if (isMeant()) setState((before) => ({value: before.key === key ? before.value : null, error: cause.message, key})); },
    ).finally(() => {
      turn.isAsking = false;
      if (turn.isStale && isMeant()) {
        turn.isStale = false;
        again();
      }
    });
  }, [tick, key, asked]);
  const {value, error} = state.key === key ? state : {value: null, error: null};
  return {value, error, again};
}
