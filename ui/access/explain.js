// A form that asks which rule allows or denies a request, as `rmq-lite acl explain` does.

import {useState} from 'preact/hooks';
import {html, Panel, Problem, useAction} from '../parts.js';
import {say, sayCoded} from '../words.js';
import {ACTIONS, PolicyLine} from './fields.js';
import * as acl from './requests.js';

/** @import {AclExplanation, AclUser} from '../api-types.js' */

/** Names that the form suggests. */
const SUGGESTED_MAX = 200;

/** A sentence of the server, with commands between backticks. @param {{text: import('../sentences.js').Sentence}} props */
const Sentence = ({text}) => html`<span class="sentence">${sayCoded(text).split('`').map((part, at) => (at % 2 ? html`<code>${part}</code>` : part))}</span>`;

const field = (/** @type {string} */ label, /** @type {object} */ props) => html`<label><span>${label}</span>
  <input autocomplete="off" autocapitalize="off" spellcheck=${false} ...${props} /></label>`;

/** @param {{user: string, users: AclUser[]}} props `user` is the initial one */
export function Explain({user, users}) {
  const [result, setResult] = useState(/** @type {AclExplanation | undefined} */ (undefined));
  const {busy, problem, run} = useAction();
  const submit = async (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const fields = [...new FormData(/** @type {HTMLFormElement} */ (event.target))].map(([name, value]) => [name, `${value}`.trim()]);
    setResult(await run(() => acl.explain(Object.fromEntries(fields))));
  };
  return html`<${Panel} id="explain" title=${say`Why is a request allowed or denied?`}><form class="filter" onSubmit=${submit}>
      ${field(say`User`, {name: 'user', required: true, list: 'user-names', defaultValue: user})}
      <datalist id="user-names">${users.slice(0, SUGGESTED_MAX).map(({name}) => html`<option key=${name} value=${name} />`)}</datalist>
      ${field(say`Resource`, {name: 'resource', required: true, placeholder: 'Topic:orders'})}
      <label><span>${say`Action`}</span><select name="action">${ACTIONS.map((action) => html`<option key=${action}>${action}</option>`)}</select></label>
      ${field(say`Source address`, {name: 'from', placeholder: '127.0.0.1'})}
      <button type="submit" class="plain" disabled=${busy}>${say`Explain`}</button></form>
    <${Problem} problem=${problem} /><div role="status">${result && html`<${Explanation} result=${result} />`}</div><//>`;
}

/** @param {{result: AclExplanation}} props */
function Explanation({result: {allowed, summary, deciding, skipped, remedy, notes}}) {
  /** @type {Record<string, string>} */
  const reasons = {'less-specific': say`less specific`, 'other-action': say`for other actions`, 'other-address': say`for other addresses`};
  return html`<div class="inside"><p class=${`banner ${allowed ? 'good' : 'bad'}`}><${Sentence} text=${summary} /></p>
    ${deciding && html`<p>${say`Deciding policy:`} <${PolicyLine} policy=${deciding} /></p>`}
    ${skipped.map(({rule, why}) => html`<p>${say`Skipped (${reasons[why] ?? why}):`} <${PolicyLine} policy=${rule} /></p>`)}
    ${[...remedy ? [remedy] : [], ...notes].map((text) => html`<p class="quiet"><${Sentence} text=${text} /></p>`)}</div>`;
}
