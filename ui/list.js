// A list that the server filters and sorts: only the rows near those in view are fetched and made.

import {useEffect, useMemo, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {useFresh} from './live.js';
import {html, Nothing, Panel} from './parts.js';
import {NewRows, useSteady} from './steady.js';
import {say} from './words.js';

/** @import {Overview} from './api-types.js' */
/** @template R @typedef {R & {rate: number | null}} Rated */

/** Rows shown before one has to ask for more, and the step in which a long list moves. */
const STEP = 50;
/** Rows that a long list has at a time. */
const WINDOW = 3 * STEP;

/**
 * @template R
 * @typedef {{label: string, sort?: string, cell: (row: Rated<R>) => any, text?: boolean, wide?: boolean, title?: string}} Column
 *   `sort` is the API's name for it, if the API sorts by it; `text` aligns it left; `wide` hides it on narrow screens
 */
/** @typedef {{contains: string, own: string}} Filter */

/**
 * @template R
 * @param {{id: string, title: string, tools?: any, load: (wish: Record<string, string>) => Promise<{rows: Rated<R>[], matching: number, total: number}>, name: (row: R) => string,
 *   columns: Column<R>[], sort: string, filter: Filter, overview: Overview, empty: any, noMatch: string, children?: any}} props
 *   the first column has the names, the others have numbers unless they are marked as `text`
 */
export function List({id, title, tools, load, name, columns, sort, filter, overview, empty, noMatch, children}) {
  const [order, setOrder] = useState({by: sort, down: sort !== 'name'});
  const [isWhole, setWhole] = useState(false);
  const body = useRef(/** @type {HTMLTableSectionElement | null} */ (null));
  const view = useInView(body, isWhole);
  const length = useRef(0);
  const skip = Math.min(view.first, Math.max(0, length.current - WINDOW));
  const wish = {...filter, sort: order.by, descending: `${order.down}`, skip: `${skip}`, max: `${isWhole ? WINDOW : STEP}`};
  const wanted = api.query(wish);
  const {value, error} = useFresh(async () => {
    const page = await load(wish);
    length.current = page.matching;
    return {...page, first: Math.min(skip, page.matching), wanted};
  }, useMemo(() => ({}), [overview, wanted]));
  const steady = useSteady(value?.rows ?? [], name, value?.wanted);
  const panel = (/** @type {any} */ content, tally = '') => html`<${Panel} id=${id} title=${title} tally=${tally} tools=${tools}><div>${content}</div>${children}<//>`;
  if (!value || !overview.broker) return panel(html`<${Nothing} error=${error}>${value && noMatch}<//>`);
  const {first, matching, total} = value;
  const {rows} = steady;
  const tally = matching === total ? `${total}` : say`${matching} of ${total}`;
  if (rows.length === 0 && matching === 0) return panel(total === 0 ? empty : html`<${Nothing}>${noMatch}<//>`, tally);

  const classes = columns.map((column, at) => `${at > 0 && !column.text ? 'number' : ''} ${column.wide ? 'wide' : ''}`);
  const head = columns.map((column, at) => {
    const by = column.sort;
    if (!by) return html`<th scope="col" class=${classes[at]} title=${column.title}>${column.label}</th>`;
    const isChosen = by === order.by;
    const click = () => setOrder({by, down: isChosen ? !order.down : at > 0 && !column.text});
    return html`<th scope="col" class=${classes[at]} aria-sort=${isChosen ? (order.down ? 'descending' : 'ascending') : undefined} title=${column.title}>
      <button type="button" class="sort" onClick=${click}>${column.label}</button></th>`;
  });
  const made = rows.map((row, place) => html`<tr key=${name(row)} class=${steady.isGone(row) ? 'gone' : undefined} aria-rowindex=${first + place + 2}>${columns.map(({cell}, at) =>
    (at > 0 ? html`<td class=${classes[at]}>${cell(row)}</td>` : html`<th scope="row">${cell(row)}</th>`))}</tr>`);
  /** Takes the room of rows that are not made. @param {number} count */
  const room = (count) => isWhole && count > 0 && html`<tr class="room" aria-hidden="true"><td style=${{height: `${count * view.height}px`}}></td></tr>`;
  const rest = matching - first - value.rows.length;
  return panel(html`${error && html`<${Nothing} error=${error} />`}
    <div ...${steady.props}><${NewRows} count=${steady.added} moved=${steady.moved} onClick=${steady.release} />
    <table class="main" aria-rowcount=${matching + 1} aria-busy=${value.wanted !== wanted}><caption class="offscreen">${title}</caption>
      <thead><tr>${head}</tr></thead><tbody ref=${body}>${room(first)}${made}${room(rest)}</tbody></table></div>
    ${!isWhole && rest > 0 && html`<button type="button" class="more" onClick=${() => setWhole(true)}>${say`Show ${rest} more`}</button>`}`, tally);
}

/**
 * Says from which row on a long table needs rows, and how high one is.
 * @param {{current: HTMLTableSectionElement | null}} body @param {boolean} isLong
 */
function useInView(body, isLong) {
  const [view, setView] = useState({first: 0, height: 0});
  useEffect(() => {
    if (!isLong) return undefined;
    // Measured once: with another height the same place on the page would mean other rows.
    let height = 0;
    const look = () => {
      if (!body.current) return;
      const box = body.current.getBoundingClientRect();
      height ||= box.height / body.current.querySelectorAll('tr:not(.room)').length;
      const first = Math.max(0, Math.floor(-box.top / height / STEP) - 1) * STEP;
      setView((before) => (before.first === first && before.height === height ? before : {first, height}));
    };
    look();
    addEventListener('scroll', look, {passive: true});
    return () => removeEventListener('scroll', look);
  }, [isLong]);
  return view;
}

/** A number that steps back when it is zero, or not known. @param {{value: number | null, text: (value: number) => string}} props */
export const Quiet = ({value, text}) => html`<span class=${value ? '' : 'quiet'}>${value === null ? '–' : text(value)}</span>`;
