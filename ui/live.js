// Keeps the page fresh: the server answers when something has happened, and counters become rates here.

import {useEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {say} from './words.js';

/** @typedef {import('./api.js').Overview} Overview */
/** @typedef {{in: number, out: number}} Rates messages per second */
/** @typedef {{overview: Overview | null, error: string | null, rates: Rates, history: Rates[],
 *   topicRates: Map<string, number>, groupRates: Map<string, number>, trends: Map<string, number>, news: News[], now: number}} Live `now` is the server's clock, and goes on
 *   between two answers */
/** @typedef {{at_ms: number, what: 'made' | 'deleted' | 'members' | 'dead', name: string, count: number}} News what has changed from one look to the next */
/** @typedef {{at: number, overview: Overview}} Sample */

const INTERVAL_MS = 1000;
/** Thousands of topics cost the server some time to look at; with this pause for each it is less than 2 % of a core. */
const EACH_MS = 2;
/** @param {Overview | null | undefined} overview */
export const pauseAfter = (overview) => Math.max(INTERVAL_MS, overview ? (overview.topics.length + overview.groups.length) * EACH_MS : 0);
/** How long it takes until a change of one's own is shown. */
const SOON_MS = 50;
/** Seconds of which the rates are kept. */
export const HISTORY = 60;
const NEWS_MAX = 8;
/** How long something is news. */
export const NEWS_MS = 60_000;
/** Rates are averages over this many intervals, so that they do not flicker. */
const WINDOW = 3;

/** @returns {Live} */
export function useLive() {
  const [live, setLive] = useState(/** @type {Live} */ ({
    overview: null, error: null, rates: {in: 0, out: 0}, history: [], topicRates: new Map(), groupRates: new Map(), trends: new Map(), news: [], now: 0,
  }));
  useEffect(() => {
    /** @type {Sample | null} */
    let latest = null;
    /** @type {Sample[]} */
    let samples = [];
    /** @type {AbortController | null} */
    let asking = null;
    /** Up to where the server has told what happened; null if it is to answer at once. @type {string | null} */
    let position = null;
    /** Whether something was changed from here. */
    let isSoon = false;
    let ended = false;
    let next = 0;

    const ask = async () => {
      if (asking || ended || document.visibilityState === 'hidden') return;
      clearTimeout(next);
      asking = new AbortController();
      try {
        const overview = await api.overview(position, asking.signal);
        // After a restart of the server the older counters say nothing about now.
        if (latest?.overview.broker?.started_ms !== overview.broker?.started_ms) samples = [];
        const first = !latest;
        // After a while in the background it is not known when something changed, and a broker elsewhere may only be silent.
        const isNext = latest && samples.length > 0 && performance.now() - latest.at < NEWS_MS && !overview.server.cluster;
        const news = latest && isNext ? changes(latest.overview, overview) : [];
        position = overview.position;
        latest = {at: performance.now(), overview};
        if (first) tick();
        else setLive((before) => ({...before, overview, error: null, news: [...news, ...before.news].slice(0, NEWS_MAX), now: overview.server.now_ms}));
      } catch (cause) {
        if (/** @type {Error} */ (cause).name !== 'AbortError') {
          const silent = cause instanceof TypeError || cause instanceof DOMException;
          const error = silent ? say`The server does not answer` : say`The server has a problem (${/** @type {Error} */ (cause).message})`;
          // It may be another one that comes back.
          position = null;
          setLive((before) => ({...before, error}));
        }
      }
      asking = null;
      if (!ended) next = setTimeout(ask, isSoon ? SOON_MS : pauseAfter(latest?.overview));
      isSoon = false;
    };

    const tick = () => {
      if (!latest || document.visibilityState === 'hidden') return;
      const {overview} = latest;
      const at = performance.now();
      const last = samples[samples.length - 1];
      const pause = pauseAfter(overview);
      if (last && at - last.at > 5 * pause) samples = [];
      // A server that does not answer has nothing to tell: its counters stand still.
      const isNew = last?.overview !== overview;
      if (isNew || at - latest.at > 2 * pause) samples = [...samples, {at: isNew ? latest.at : at, overview}].slice(-WINDOW - 1);
      const {rates, topicRates, groupRates, trends} = measure(samples);
      const now = Math.round(overview.server.now_ms + (at - latest.at) * overview.server.scale);
      setLive((before) => ({
        ...before, overview, error: before.overview ? before.error : null, rates, topicRates, groupRates, trends, now,
        history: samples.length > 1 ? [...before.history, rates].slice(-HISTORY) : before.history,
      }));
    };

    // Not everything that one can change here is an event for the server.
    const changed = () => {
      position = null;
      isSoon = asking !== null;
      if (asking) asking.abort();
      else ask();
    };
    const visible = () => (document.visibilityState === 'hidden' ? asking?.abort() : ask());
    const timer = setInterval(tick, INTERVAL_MS);
    document.addEventListener('visibilitychange', visible);
    document.addEventListener(api.CHANGED, changed);
    ask();
    return () => {
      ended = true;
      asking?.abort();
      clearInterval(timer);
      document.removeEventListener('visibilitychange', visible);
      document.removeEventListener(api.CHANGED, changed);
    };
  }, []);
  return live;
}

/** What whoever looks on should not miss. @param {Overview} before @param {Overview} after */
function changes(before, after) {
  /** @type {News[]} */
  const news = [];
  const tell = (/** @type {News['what']} */ what, /** @type {string} */ name, count = 0) => { news.push({at_ms: after.server.now_ms, what, name, count}); };
  const own = (/** @type {Overview} */ {topics}) => new Set(topics.filter(({kind}) => kind === 'normal').map(({name}) => name));
  const [former, present] = [own(before), own(after)];
  for (const name of present) if (!former.has(name)) tell('made', name);
  for (const name of former) if (!present.has(name)) tell('deleted', name);
  const members = new Map(before.groups.map((group) => [group.name, group.members]));
  for (const {name, system, members: count} of after.groups) if (!system && count !== (members.get(name) ?? 0)) tell('members', name, count);
  const letters = new Map(before.dead_letters.map((queue) => [queue.group, queue.open]));
  for (const {group, open} of after.dead_letters) if (open > (letters.get(group) ?? 0)) tell('dead', group, open - (letters.get(group) ?? 0));
  return news;
}

/** @param {Sample[]} samples oldest first */
function measure(samples) {
  const first = samples[0];
  const last = samples[samples.length - 1];
  const seconds = (last.at - first.at) / 1000;
  /** @param {number} now @param {number} before */
  const per = (now, before) => (seconds > 0 ? Math.max(0, now - before) / seconds : 0);
  const rates = {
    in: per(last.overview.broker?.messages_in ?? 0, first.overview.broker?.messages_in ?? 0),
    out: per(last.overview.broker?.messages_out ?? 0, first.overview.broker?.messages_out ?? 0),
  };
  const before = new Map(first.overview.topics.map((topic) => [topic.name, topic.messages_in]));
  const topicRates = new Map(last.overview.topics.map(
    (topic) => [topic.name, per(topic.messages_in, before.get(topic.name) ?? topic.messages_in)],
  ));
  // How fast each group comes nearer to its end, messages per second.
  const left = new Map(first.overview.groups.map((group) => [group.name, group.outstanding]));
  const trends = new Map(last.overview.groups.map(({name, outstanding}) => {
    const former = left.get(name) ?? outstanding ?? 0;
    return [name, seconds > 0 ? (former - (outstanding ?? 0)) / seconds : 0];
  }));
  const given = new Map(first.overview.groups.map((group) => [group.name, group.messages_out]));
  const groupRates = new Map(last.overview.groups.map(({name, messages_out = 0}) => [name, per(messages_out, given.get(name) ?? messages_out)]));
  return {rates, topicRates, groupRates, trends};
}

/**
 * Reads something again whenever `tick` changes; keeps the last answer while the next is on its way. What `key` names is
 * what is read: when it changes, the last answer is forgotten.
 * @template T
 * @param {() => Promise<T>} load
 * @param {unknown} tick
 * @param {string} [key]
 * @returns {{value: T | null, error: string | null, again: () => void}}
 */
export function useFresh(load, tick, key = '') {
  const [state, setState] = useState(/** @type {{value: T | null, error: string | null, key: string}} */ ({
    value: null, error: null, key,
  }));
  const [asked, setAsked] = useState(0);
  const wanted = useRef({key, isAsking: false, isStale: false});
  if (wanted.current.key !== key) wanted.current = {key, isAsking: false, isStale: false};
  useEffect(() => () => { wanted.current = {key: '', isAsking: true, isStale: false}; }, []);
  useEffect(() => {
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
        setAsked((count) => count + 1);
      }
    });
  }, [tick, key, asked]);
  const {value, error} = state.key === key ? state : {value: null, error: null};
  return {value, error, again: () => setAsked((count) => count + 1)};
}
