// Recent denials, each with a button that adds the missing policy.

import {useContext, useState} from 'preact/hooks';
import {ago, count} from '../format.js';
import {LiveContext} from '../live.js';
import {Badge, html, Nothing, Panel, Sure} from '../parts.js';
import {to} from '../route.js';
import {say} from '../words.js';
import {PolicyLine, Rows} from './fields.js';
import * as acl from './requests.js';

/** @import {AclDenial, AclDenials, Session} from '../api-types.js' */

/** @param {AclDenial} denial */
const describe = ({reason, actions, resource}) => ({
  unsigned: say`The request had no credentials.`,
  unknown_user: say`The user does not exist.`,
  disabled: say`The user is disabled.`,
  no_password: say`The user has no password.`,
  wrong_secret: say`The password is wrong, or the request was changed after it was signed.`,
  forbidden: say`Needs ${actions.join(say` or `)} on ${html`<code>${resource}</code>`}`,
})[reason];

/** @param {AclDenial} denial */
const keyOf = ({user, reason, resource, actions}) => JSON.stringify([user, reason, resource, actions]);

/** @param {{denials: AclDenials, user: string, access: Session}} props with `user`, only that user's */
export function Denials({denials: {denials, dropped}, user, access}) {
  const {now} = useContext(LiveContext);
  const [chosen, choose] = useState(/** @type {AclDenial | 'clear' | null} */ (null));
  const close = () => choose(null);
  // One need can be denied by several policies in turn; only the latest denial is shown.
  const latest = new Map(denials.toReversed().filter((one) => !user || one.user === user).map((one) => [keyOf(one), one]));
  const rows = [...latest.values()].toSorted((one, other) => other.last_ms - one.last_ms);
  const action = (/** @type {AclDenial} */ denial) => {
    if (denial.allowed_now) return html`<${Badge} tone="good">${say`allowed now`}<//>`;
    if (denial.replaces?.configured) return html`<span class="under">${say`Change the policy for this resource in the user's file.`}</span>`;
    return denial.allowing_policy && access.cluster_update && html`<button type="button" class="plain" onClick=${() => choose(denial)}>${say`Allow`}</button>`;
  };
  const cells = (/** @type {AclDenial} */ one) => html`
    <td>${one.user === null ? '–' : one.reason === 'unknown_user' ? one.user : html`<a href=${to('access', one.user)}>${one.user}</a>`}</td>
    <td>${describe(one)}<span class="under">${one.request} · ${one.address}</span></td>
    <td data-label=${say`Count`}>${count(one.count)}</td><td>${ago(one.last_ms, now)}</td><td class="number">${action(one)}</td>`;
  return html`<${Panel} id="denials" title=${say`Recent denials`} tally=${rows.length}
      tools=${!user && access.cluster_update && html`<button type="button" class="plain" disabled=${rows.length === 0} onClick=${() => choose('clear')}>${say`Clear the list`}</button>`}>
      ${rows.length === 0 ? html`<${Nothing}>${say`No denials.`}<//>`
        : html`<${Rows} rows=${rows} keyOf=${keyOf} head=${[say`User`, say`Reason`, say`Count`, say`Last denied`]} cells=${cells} />`}
      ${dropped > 0 && html`<${Nothing}>${say`The list is full; further denials that were only counted: ${count(dropped)}.`}<//>`}<//>
    ${chosen === 'clear' ? html`<${Sure} title=${say`Clear the list of denials?`} does=${say`Clear the list`} work=${acl.clearDenials} onClose=${close}>
      <p>${say`The doctor forgets them too. A denial that happens again is listed again.`}</p><//>` : chosen && html`<${Allow} denial=${chosen} onClose=${close} />`}`;
}

/** @param {{denial: AclDenial, onClose: () => void}} props */
function Allow({denial: {user, allowing_policy: policy, replaces}, onClose}) {
  if (!user || !policy) return null;
  return html`<${Sure} harmless title=${say`Add this policy to user "${user}"?`} does=${say`Add policy`} onClose=${onClose}
    work=${() => acl.putPolicy(user, policy)} done=${say`Saved the policy for ${policy.resource}.`}><p><${PolicyLine} policy=${policy} /></p>
    ${replaces && html`<p>${say`A user has one policy per resource, so this replaces:`} <${PolicyLine} policy=${replaces} /></p>`}<//>`;
}
