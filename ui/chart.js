// Charts of the last hour's rates and lag. uPlot is the console's largest file, so it is loaded after everything else is shown.

import {useContext, useEffect, useMemo, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {brief, rate} from './format.js';
import {LiveContext, useFresh} from './live.js';
import {html, Nothing, Panel} from './parts.js';
import {language, say} from './words.js';

/** @import {Overview, TrafficHistory as Samples} from './api-types.js' */
/** @typedef {{name: string, label: string, values: (number | null)[]}} Line `name` is the class that has its colour */

const HEIGHT = 140;
const PERIOD_MS = 5000;
/** A server that has just started fills at least this much of the time axis. */
const SPAN_MIN_MS = 60_000;

const minutes = new Intl.DateTimeFormat(language, {hourCycle: 'h23', hour: '2-digit', minute: '2-digit'});
const seconds = new Intl.DateTimeFormat(language, {hourCycle: 'h23', hour: '2-digit', minute: '2-digit', second: '2-digit'});

/** A panel with the last hour of the server, a topic or a group. @param {{topic?: string, group?: string}} props */
export function History({topic, group}) {
  const {overview, history} = useContext(LiveContext);
  if (!overview) return null;
  if (!overview.server.cluster) return html`<${Recorded} key=${`${topic} ${group}`} topic=${topic} group=${group} overview=${overview} />`;
  if (topic || group) {
    return html`<${Panel} id="history" title=${say`History`}><${Nothing}>${say`History is available only in an rmq-lite server's own console.`}<//><//>`;
  }
  return html`<${Charts} times=${history.map((one) => one.at)} note=${say`since this page was opened`}
    rates=${[history.map((one) => one.in), history.map((one) => one.out)]} />`;
}

/** Loads the server's samples once a period while they change, and not at all while the server is idle.
 * @param {{topic?: string, group?: string, overview: Overview}} props */
function Recorded({topic, group, overview}) {
  const {value, error, again} = useFresh(async () => ({...await api.history({topic, group}), overview, loadedAt: Date.now()}), null);
  const isOnline = !useContext(LiveContext).error;
  const isIdle = !!value?.idle && value.overview === overview;
  const isWanted = useRef(false);
  isWanted.current = !isIdle && (value !== null || error !== null);
  useEffect(() => {
    const timer = setInterval(() => { if (isWanted.current && !document.hidden) again(); }, PERIOD_MS);
    return () => clearInterval(timer);
  }, []);
  // While nothing changes, the server only repeats its last sample. The page does the same.
  const idle = useRef({value, periods: 0});
  if (idle.current.value !== value) idle.current = {value, periods: 0};
  if (value && isIdle && isOnline) idle.current.periods = Math.floor((Date.now() - value.loadedAt) / PERIOD_MS);
  const {periods} = idle.current;
  const {times, rates, lag} = useMemo(() => extended(value, periods * PERIOD_MS), [value, periods]);
  return html`<${Charts} times=${times} rates=${rates} lag=${lag} lagLabel=${topic ? say`Largest lag` : group ? say`Lag` : say`Total lag`}
    note=${error ?? (value?.truncated ? say`older samples were dropped to limit memory` : overview.server.skew_ms > 0 && say`in real time, not by the advanced clock`)} />`;
}

/** Returns the columns with their last values repeated `ms` later. @param {Samples | null} samples @param {number} ms */
function extended(samples, ms) {
  if (!samples?.at_ms.length) return {times: [], rates: [[], []], lag: []};
  const extend = (/** @type {(number | null)[]} */ values) => (ms > 0 ? [...values, values[values.length - 1]] : values);
  const {at_ms: times} = samples;
  return {
    times: ms > 0 ? [...times, times[times.length - 1] + ms] : times,
    rates: [extend(samples.in_per_second), extend(samples.out_per_second)], lag: extend(samples.lag),
  };
}

/** @param {{times: number[], rates: (number | null)[][], lag?: (number | null)[], lagLabel?: string, note?: any}} props */
function Charts({times, rates, lag, lagLabel = '', note}) {
  const [spanMs, setSpan] = useState(3_600_000);
  const spans = /** @type {[number, string][]} */ ([[300_000, say`${5} min`], [3_600_000, say`1 hour`]]);
  const tools = html`<div class="spans" role="group" aria-label=${say`Time range`}>${spans.map(([ms, label]) => html`<button type="button" key=${ms}
    aria-pressed=${ms === spanMs} onClick=${() => setSpan(ms)}>${label}</button>`)}</div>`;
  return html`<${Panel} id="history" title=${say`History`} tally=${note} tools=${tools}><div class="charts">
    <${Chart} title=${say`Messages per second`} times=${times} spanMs=${spanMs} text=${rate}
      lines=${[{name: 'in', label: say`In`, values: rates[0]}, {name: 'out', label: say`Out`, values: rates[1]}]} />
    ${lag && html`<${Chart} title=${lagLabel} times=${times} spanMs=${spanMs} text=${brief} lines=${[{name: 'backlog', label: say`Lag`, values: lag}]} />`}</div><//>`;
}

/** Returns the values without a neighbour, which a line cannot show. @param {import('uplot')} plot @param {number} series */
function isolated({data}, series) {
  const isKnown = (/** @type {number} */ at) => typeof data[series][at] === 'number';
  return Array.from(data[0], (_, at) => at).filter((at) => isKnown(at) && !isKnown(at - 1) && !isKnown(at + 1));
}

/** The legend has the values under the pointer, or else the latest.
 * @param {{title: string, times: number[], lines: Line[], spanMs: number, text: (value: number) => string}} props */
function Chart({title, times, lines, spanMs, text}) {
  const place = useRef(/** @type {HTMLDivElement | null} */ (null));
  const [plot, setPlot] = useState(/** @type {import('uplot') | null} */ (null));
  const [pointed, setPointed] = useState(/** @type {number | null} */ (null));
  useEffect(() => {
    const box = /** @type {HTMLDivElement} */ (place.current);
    // A canvas cannot use CSS variables, so the colours of the current theme come from the legend.
    const colour = (/** @type {string} */ of, alpha = 1) => () =>
      getComputedStyle(box.parentElement?.querySelector(of) ?? box).color.replace(')', `, ${alpha})`);
    const line = (/** @type {Line} */ {name}) => ({stroke: colour(`.${name}`), fill: colour(`.${name}`, 0.1), width: 2,
      points: {show: false, size: 5, fill: colour(`.${name}`), filter: isolated}});
    const axis = {stroke: colour('.legend'), grid: {stroke: colour('.legend', 0.15), width: 1}, ticks: {show: false}};
    const drawn = import('uplot').then(({default: Plot}) => {
      const chart = new Plot({
        width: box.clientWidth, height: HEIGHT, padding: [8, 28, 0, 0], legend: {show: false}, series: [{}, ...lines.map(line)],
        cursor: {y: false, points: {show: false}, drag: {x: false, y: false}, bind: {dblclick: () => null}},
        hooks: {setCursor: [({cursor}) => setPointed(cursor.idx ?? null)]},
        scales: {x: {time: false}, y: {range: (_, __, most) => [0, Math.max(4, (most ?? 0) * 1.1)]}},
        axes: [
          {...axis, size: 26, space: 80, incrs: [10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600].map((step) => 1000 * step),
            values: (_, all, __, ___, step) => all.map((at) => (step < 60_000 ? seconds : minutes).format(at))},
          {...axis, size: 60, values: (_, all) => all.map((value) => text(value))},
        ],
      }, [[], ...lines.map(() => [])], box);
      const sizes = new ResizeObserver(() => chart.setSize({width: box.clientWidth, height: HEIGHT}));
      sizes.observe(box);
      setPlot(chart);
      return () => {
        sizes.disconnect();
        chart.destroy();
      };
    });
    return () => { drawn.then((end) => end()); };
  }, []);
  const {theme} = document.documentElement.dataset;
  useEffect(() => {
    const max = times.at(-1) ?? Date.now();
    plot?.batch(() => {
      plot.setData([times, ...lines.map(({values}) => values)], false);
      plot.setScale('x', {min: max - Math.min(spanMs, Math.max(SPAN_MIN_MS, max - (times[0] ?? max))), max});
    });
  }, [plot, times, spanMs, theme]);
  const at = pointed !== null && pointed < times.length ? pointed : times.length - 1;
  const shown = (/** @type {number | null | undefined} */ value) => (typeof value === 'number' ? text(value) : '–');
  return html`<figure><figcaption class="legend"><b>${title}</b>${at === pointed && html`<time>${seconds.format(times[at])}</time>`}
      ${lines.map(({name, label, values}) => html`<span key=${name} class=${name}>${lines.length > 1 && `${label} `}${shown(values[at])}</span>`)}</figcaption>
    <div class="chart" ref=${place} style=${{height: `${HEIGHT}px`}} aria-hidden="true"></div></figure>`;
}
