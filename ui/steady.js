// Keeps the rows of a live list where they are, so that a click hits the row it was aimed at.

import {useRef, useState} from 'preact/hooks';
import {html} from './parts.js';
import {say} from './words.js';

/**
 * @template R
 * @typedef {object} Steady
 * @property {R[]} rows the rows to show
 * @property {number} added how many new rows are held back
 * @property {boolean} moved whether the latest data has the shown rows in another order
 * @property {(row: R) => boolean} isGone whether a shown row is missing from the latest data
 * @property {() => void} release shows the latest data as it is
 * @property {Record<string, (event: Event) => void>} props to spread on the element around the table and its `NewRows`
 */

/**
 * Returns `latest` in a stable order: rows that are shown already never change places. While the pointer or the focus is within the
 * element that has `props`, no row is added or removed either; the rows still carry their latest values.
 * @template R
 * @param {R[]} latest
 * @param {(row: R) => string} keyOf
 * @param {unknown} [scope] identifies the filter and order that `latest` was loaded with; when it changes, the list starts over
 * @param {boolean} [isPaused] freezes the list as the pointer does, even while it is empty
 * @returns {Steady<R>}
 */
export function useSteady(latest, keyOf, scope = '', isPaused = false) {
  const [, setRenders] = useState(0);
  const state = useRef({rows: /** @type {R[]} */ ([]), scope, isReleased: true}).current;
  const {isFrozen, props} = useFrozen();

  const byKey = new Map(latest.map((row) => [keyOf(row), row]));
  if (state.isReleased || state.scope !== scope || (state.rows.length === 0 && !isPaused)) state.rows = latest;
  else if (isFrozen || isPaused) state.rows = state.rows.map((row) => byKey.get(keyOf(row)) ?? row);
  else state.rows = merge(state.rows.map(keyOf), byKey);
  state.scope = scope;
  state.isReleased = false;

  const shown = new Set(state.rows.map(keyOf));
  const kept = [...byKey.keys()].filter((key) => shown.has(key));
  return {
    rows: state.rows,
    added: byKey.size - kept.length,
    moved: [...shown].filter((key) => byKey.has(key)).some((key, at) => key !== kept[at]),
    isGone: (row) => !byKey.has(keyOf(row)),
    release: () => {
      state.isReleased = true;
      setRenders((renders) => renders + 1);
    },
    props,
  };
}

/** Says whether the pointer or the focus is within the element that has `props`. Lists that move each other pass this to `useSteady` as `isPaused`. */
export function useFrozen() {
  const [, setRenders] = useState(0);
  const refresh = () => setRenders((renders) => renders + 1);
  const state = useRef({box: /** @type {Element | null} */ (null), isFrozen: false}).current;
  // A dialog that was opened from a row takes the pointer and the focus away from the list.
  state.isFrozen = isInUse(state.box) || (state.isFrozen && document.querySelector('dialog') !== null);
  const enter = (/** @type {Event} */ event) => {
    state.box = /** @type {Element} */ (event.currentTarget);
    if (!state.isFrozen) refresh();
    state.isFrozen = true;
  };
  // During `focusout` nothing has the focus, even if it only moves to the next row.
  return {isFrozen: state.isFrozen, props: {onpointerover: enter, onfocusin: enter, onpointerleave: refresh, onfocusout: () => requestAnimationFrame(refresh)}};
}

/** A sort button keeps the focus after a click, which is no reason to freeze the rows. @param {Element | null} box */
const isInUse = (box) => !!box && (box.matches(':hover') || (box.contains(document.activeElement) && !document.activeElement?.closest('thead')));

/**
 * Returns the rows of `latest`: those in `order` in that order, and each new one after the row that precedes it in `latest`.
 * @template R @param {string[]} order @param {Map<string, R>} latest @returns {R[]}
 */
function merge(order, latest) {
  const known = new Set(order);
  /** @type {R[]} */
  const first = [];
  /** @type {Map<string, R[]>} */
  const runs = new Map();
  let run = first;
  for (const [key, row] of latest) {
    if (known.has(key)) runs.set(key, run = []);
    run.push(row);
  }
  return [...first, ...[...known].flatMap((key) => runs.get(key) ?? [])];
}

/**
 * Offers the rows that are held back. It takes no room: it floats above the element that follows it.
 * @param {{count: number, onClick: () => void, moved?: boolean, isAtLeast?: boolean}} props `moved` offers to sort again when nothing is
 *   new; `isAtLeast` says that there may be more than `count`
 */
export const NewRows = ({count, onClick, moved = false, isAtLeast = false}) => html`<div class="new-rows">${(count > 0 || moved) && html`<button type="button"
  class=${count > 0 ? 'fresh' : ''} onClick=${onClick}>${count > 0 ? say`${`${count}${isAtLeast ? '+' : ''}`} new` : say`Sort again`}</button>`}</div>`;
