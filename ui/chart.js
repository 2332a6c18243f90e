// Messages in and out over the last minute. uPlot is the largest file of the page, so it is loaded when all else is shown.

import {useEffect, useRef, useState} from 'preact/hooks';
import {rate} from './format.js';
import {HISTORY} from './live.js';
import {html, Panel} from './parts.js';
import {say} from './words.js';

const HEIGHT = 150;

/** @param {{history: import('./live.js').Rates[]}} props one for each second, the latest last */
export function Chart({history}) {
  const place = useRef(/** @type {HTMLDivElement | null} */ (null));
  const [plot, setPlot] = useState(/** @type {import('uplot') | null} */ (null));
  useEffect(() => {
    const box = /** @type {HTMLDivElement} */ (place.current);
    // A canvas knows no variables of CSS; the legend has the colours of the present theme.
    const colour = (/** @type {string} */ of, alpha = 1) => () =>
      getComputedStyle(box.parentElement?.querySelector(of) ?? box).color.replace(')', `, ${alpha})`);
    const line = (/** @type {string} */ of) => ({stroke: colour(of), fill: colour(of, 0.1), width: 2, points: {show: false}});
    const axis = {stroke: colour('.legend'), grid: {stroke: colour('.legend', 0.15), width: 1}, ticks: {show: false}};
    const drawn = import('uplot').then(({default: Plot}) => {
      const made = new Plot({
        width: box.clientWidth, height: HEIGHT, legend: {show: false}, cursor: {show: false}, series: [{}, line('.in'), line('.out')],
        scales: {x: {time: false, range: [-HISTORY, 0]}, y: {range: (_, __, most) => [0, Math.max(4, most * 1.1)]}},
        axes: [{...axis, size: 26, space: 70, values: (_, all) => all.map((at) => (at ? say`${at} s` : say`now`))},
          {...axis, size: 60, values: (_, all) => all.map(rate)}],
      }, [[], [], []], box);
      const sizes = new ResizeObserver(() => made.setSize({width: box.clientWidth, height: HEIGHT}));
      sizes.observe(box);
      setPlot(made);
      return () => {
        sizes.disconnect();
        made.destroy();
      };
    });
    return () => { drawn.then((end) => end()); };
  }, []);
  useEffect(() => {
    plot?.setData([history.map((_, at) => at + 1 - history.length), history.map((one) => one.in), history.map((one) => one.out)]);
  }, [plot, history]);
  return html`<p class="legend"><span class="in">${say`In`}</span> <span class="out">${say`Out`}</span></p>
    <div class="chart" ref=${place} style=${{height: `${HEIGHT}px`}} aria-hidden="true"></div>`;
}

/** A panel with the last hour of the server, a topic or a group. @param {{topic?: string, group?: string}} _props */
export const History = (_props) => html`<${Panel} id="history" title=${say`Messages per second`} />`;
