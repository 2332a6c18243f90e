// Parts that the panels of the Access page share.

import {useState} from 'preact/hooks';
import {count} from '../format.js';
import {Badge, Dialog, html, Problem, useAction} from '../parts.js';
import {NewRows, useSteady} from '../steady.js';
import {say} from '../words.js';

/** @import {AclPolicy} from '../api-types.js' */
/** @typedef {Pick<AclPolicy, 'resource' | 'actions' | 'source_ips'> & {decision: string, policy_type: string}} Rule */

export const ACTIONS = ['Pub', 'Sub', 'Get', 'List', 'Create', 'Update', 'Delete'];
/** Rows that a table shows at first, and that each click adds. */
const STEP = 50;

/** @param {{decision: string}} props */
export const Decision = ({decision}) => html`<${Badge} tone=${decision === 'Allow' ? 'good' : 'bad'}>${decision === 'Allow' ? say`Allow` : say`Deny`}<//>`;

/** A policy on one line. @param {{policy: Rule}} props */
export const PolicyLine = ({policy: {decision, actions, resource, source_ips, policy_type}}) => html`<span class="policy"><${Decision} decision=${decision} />
  ${' '}${say`${actions.join(', ')} on ${html`<code>${resource}</code>`}`}${source_ips.length > 0 && html` <span class="quiet">${say`from ${source_ips.join(', ')}`}</span>`}${
  policy_type === 'Default' && html` <${Badge}>${say`default policy`}<//>`}</span>`;

/**
 * A table whose rows stay in place under the pointer, and of which only the first are drawn.
 * @template R
 * @param {{rows: R[], keyOf: (row: R) => string, scope?: string, head: string[], cells: (row: R) => any}} props the last column has the buttons
 */
export function Rows({rows, keyOf, scope, head, cells}) {
  const [limit, setLimit] = useState(STEP);
  const steady = useSteady(rows.slice(0, limit), keyOf, `${scope} ${limit}`);
  return html`<div ...${steady.props}><${NewRows} count=${steady.added} onClick=${steady.release} /><table class="main cards">
      <thead><tr>${head.map((label) => html`<th scope="col">${label}</th>`)}<th scope="col"><span class="offscreen">${say`Action`}</span></th></tr></thead>
      <tbody>${steady.rows.map((row) => html`<tr key=${keyOf(row)} class=${steady.isGone(row) ? 'gone' : undefined}>${cells(row)}</tr>`)}</tbody></table></div>
    ${rows.length > limit && html`<button type="button" class="more" onClick=${() => setLimit(limit + STEP)}>${say`Show ${count(Math.min(STEP, rows.length - limit))} more`}</button>`}`;
}

/** A dialog whose fields belong to the browser until it is submitted.
 * @param {{title: any, does: string, work: (fields: FormData) => Promise<void>, onClose: () => void, children?: any}} props */
export function FormDialog({title, does, work, onClose, children}) {
  const {busy, problem, run} = useAction();
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const fields = new FormData(/** @type {HTMLFormElement} */ (event.target));
    run(() => work(fields).then(onClose));
  };
  return html`<${Dialog} title=${title} onClose=${onClose}><form class="fields" onSubmit=${submit}>${children}<${Problem} problem=${problem} />
    <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${does}</button>
      <button type="button" class="plain" onClick=${onClose}>${say`Cancel`}</button></p></form><//>`;
}

/** @param {{label: string, name: string, value: string, options: [string, string][]}} props `value` is the initial one */
export const Choice = ({label, name, value, options}) => html`<fieldset class="targets"><legend>${label}</legend>${options.map(([one, text]) =>
  html`<label class="toggle" key=${one}><input type="radio" name=${name} value=${one} defaultChecked=${one === value} /> <span>${text}</span></label>`)}</fieldset>`;
