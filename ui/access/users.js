// The list of users, and the page of one user with its policies.

import {useState} from 'preact/hooks';
import {count} from '../format.js';
import {Badge, html, Narrow, Nothing, Panel, report, Sure, typed} from '../parts.js';
import {to} from '../route.js';
import {say} from '../words.js';
import {ACTIONS, Choice, Decision, FormDialog, PolicyLine, Rows} from './fields.js';
import * as acl from './requests.js';

/** @import {AclPolicy, AclUser, Session} from '../api-types.js' */

/** Lists longer than this have a filter. */
const FILTER_FROM = 10;

/** @param {{user: AclUser}} props */
const Marks = ({user}) => [
  user.user_type === 'Super' && html`<${Badge} tone="info">Super<//>`,
  !user.enabled && html`<${Badge} tone="warn">${say`disabled`}<//>`,
  !user.has_password && html`<${Badge} tone="warn">${say`no password`}<//>`,
];

/** @template R @param {R[]} rows @param {(row: R) => string} textOf @param {string} label */
function useFilter(rows, textOf, label) {
  const [text, setText] = useState('');
  const field = (text || rows.length > FILTER_FROM) && html`<div class="filter"><${Narrow} atOnce label=${label} value=${text} onText=${setText} /></div>`;
  return {text, field, matching: rows.filter((row) => textOf(row).toLowerCase().includes(text.toLowerCase()))};
}

const userCells = (/** @type {AclUser} */ user) => html`<td><a href=${to('access', user.name)}>${user.name}</a><${Marks} user=${user} /></td>
  <td>${user.user_type === 'Super' ? say`May do everything` : user.policies.length === 0 ? html`<span class="quiet">${say`No policies`}</span>`
    : html`${user.policies.slice(0, 3).map((policy) => html`<${PolicyLine} policy=${policy} />`)}
      ${user.policies.length > 3 && html`<span class="under">${say`and ${count(user.policies.length - 3)} more`}</span>`}`}</td>
  <td data-label=${say`Defined in`}>${user.origin === 'stored' ? say`Broker's store` : html`<code>${user.file ?? '--user'}</code>`}</td>
  <td class="number">${user.origin !== 'stored' && html`<${Badge} title=${whyFixed(user)}>${say`read-only`}<//>`}</td>`;

/** @param {{users: AclUser[], access: Session}} props */
export function Users({users, access}) {
  const [isCreating, setCreating] = useState(false);
  const {text, field, matching} = useFilter(users, ({name}) => name, say`Filter by name`);
  return html`<${Panel} id="users" title=${say`Users`} tally=${users.length}
      tools=${access.cluster_update && html`<button type="button" class="plain" onClick=${() => setCreating(true)}>${say`Create user`}</button>`}>
      ${field}${matching.length === 0 ? html`<${Nothing}>${text ? say`No users match.` : say`No users yet.`}<//>`
        : html`<${Rows} rows=${matching} keyOf=${(/** @type {AclUser} */ {name}) => name} scope=${text} head=${[say`User`, say`Policies`, say`Defined in`]} cells=${userCells} />`}<//>
    ${isCreating && html`<${UserForm} access=${access} onClose=${() => setCreating(false)} />`}`;
}

/** @param {AclUser} user */
const whyFixed = ({file}) => (file ? say`This user is defined in ${file}. Edit that file to change it; the server reloads it. Policies that you add here are stored in the broker.`
  : say`This user is defined by --user. To change it, restart the server with another flag. Policies that you add here are stored in the broker.`);

/** @param {{user: AclUser, access: Session}} props */
export function UserPage({user, access}) {
  const [dialog, setDialog] = useState(/** @type {{open?: string, policy?: AclPolicy}} */ ({}));
  const {text, field, matching} = useFilter(user.policies, ({resource}) => resource, say`Filter by resource`);
  const {name} = user;
  const {open, policy} = dialog;
  const close = () => setDialog({});
  const isFixed = user.origin !== 'stored';
  const mayChange = access.cluster_update && (access.is_super || user.user_type !== 'Super');
  const cells = (/** @type {AclPolicy} */ one) => html`<td><code>${one.resource}</code>${one.policy_type === 'Default' && html`<${Badge}>${say`default policy`}<//>`}</td>
    <td class="decision"><${Decision} decision=${one.decision} /></td><td>${one.actions.join(', ')}</td>
    <td>${one.source_ips.join(', ') || html`<span class="quiet">${say`any address`}</span>`}</td>
    <td class="number">${one.configured ? html`<${Badge} title=${whyFixed(user)}>${say`read-only`}<//>` : access.cluster_update && html`
      <button type="button" class="plain" aria-label=${say`Edit the policy for ${one.resource}`} onClick=${() => setDialog({open: 'policy', policy: one})}>${say`Edit`}</button>
      <button type="button" class="plain danger" aria-label=${say`Delete the policy for ${one.resource}`} onClick=${() => setDialog({open: 'revoke', policy: one})}>${say`Delete`}</button>`}</td>`;
  return html`<div><div class="title"><h2>${name}</h2><${Marks} user=${user} />
        <p class="choices"><a class="plain" href=${to('access')}>${say`All users`}</a>${mayChange && html`
          <button type="button" class="plain" disabled=${isFixed} onClick=${() => setDialog({open: 'user'})}>${say`Edit user`}</button>
          <button type="button" class="plain danger" disabled=${isFixed} onClick=${() => setDialog({open: 'delete'})}>${say`Delete user`}</button>`}</p></div>
      ${isFixed && access.cluster_update && html`<p class="notes quiet">${whyFixed(user)}</p>`}
      <${Panel} id="policies" title=${say`Policies`} tally=${user.policies.length}
        tools=${access.cluster_update && html`<button type="button" class="plain" onClick=${() => setDialog({open: 'policy'})}>${say`Add policy`}</button>`}>
        ${user.user_type === 'Super' && html`<${Nothing}>${say`A Super user may do everything, whatever its policies say.`}<//>`}${field}
        ${matching.length > 0 ? html`<${Rows} rows=${matching} keyOf=${(/** @type {AclPolicy} */ one) => `${one.policy_type} ${one.resource}`} scope=${text}
            head=${[say`Resource`, say`Decision`, say`Actions`, say`Source addresses`]} cells=${cells} />`
          : user.user_type !== 'Super' && html`<${Nothing}>${text ? say`No policies match.` : say`This user has no policies, so all its requests are denied.`}<//>`}<//></div>
    ${open === 'user' && html`<${UserForm} user=${user} access=${access} onClose=${close} />`}
    ${open === 'policy' && html`<${PolicyForm} user=${user} policy=${policy} onClose=${close} />`}
    ${open === 'delete' && html`<${Sure} title=${say`Delete user "${name}"?`} does=${say`Delete user`} onClose=${close}
      work=${() => acl.deleteUser(name).then(() => { location.hash = to('access'); })} done=${say`Deleted user "${name}".`}>
      <p>${say`Its policies are deleted too, and its clients are rejected at once.`} ${say`This cannot be undone.`}</p>
      ${name === access.user && html`<p class="banner warn">${say`You are signed in as this user, and will be signed out.`}</p>`}<//>`}
    ${open === 'revoke' && policy && html`<${Sure} title=${say`Delete this policy of user "${name}"?`} does=${say`Delete policy`} onClose=${close}
      work=${() => acl.deletePolicy(name, policy)} done=${say`Deleted the policy for ${policy.resource}.`}><p><${PolicyLine} policy=${policy} /></p><//>`}`;
}

/** Changes a user, or creates one. @param {{user?: AclUser, access: Session, onClose: () => void}} props */
function UserForm({user, access, onClose}) {
  const isFirst = access.protection === 'no_users';
  const work = async (/** @type {FormData} */ fields) => {
    const [name, password] = [user?.name ?? `${fields.get('name')}`.trim(), `${fields.get('password')}`];
    const settings = {user_type: fields.get('type')?.toString(), enabled: fields.has('enabled')};
    await (user ? acl.updateUser(name, {...settings, password: password || undefined}) : acl.createUser({...settings, name, password}));
    report(user ? say`Saved user "${name}".` : say`Created user "${name}".`);
    if (!user) location.hash = to('access', name);
  };
  return html`<${FormDialog} title=${user ? say`Edit user "${user.name}"` : say`Create user`} does=${user ? say`Save` : say`Create`} work=${work} onClose=${onClose}>
    ${isFirst && html`<p class="banner warn">${say`The first user turns the checks on: from then on, every client and this console need credentials. Make it a Super user, so that it can create the others.`}</p>`}
    ${!user && html`<label>${say`User name (access key)`}<input name="name" required autocomplete="off" autocapitalize="off" spellcheck=${false} /></label>`}
    <label>${user ? say`New password (leave empty to keep the current one)` : say`Password (secret key)`}<input name="password" type="password" required=${!user} autocomplete="new-password" /></label>
    ${access.is_super && html`<${Choice} label=${say`Type`} name="type" value=${user?.user_type ?? (isFirst ? 'Super' : 'Normal')}
      options=${[['Normal', say`Normal: its policies decide`], ['Super', say`Super: may do everything`]]} />`}
    <label class="toggle"><input type="checkbox" name="enabled" defaultChecked=${user?.enabled ?? true} /> <span>${say`Enabled`}</span></label>
    ${user && html`<p class="quiet">${say`A new password, or disabling the user, ends its sessions and rejects its clients at once.`}</p>`}<//>`;
}

/** The server ignores the case of a resource's type, and the spaces around its name. @param {string} text */
const normal = (text) => text.trim().replace(/^(\w+)\s*:\s*/, (_, kind) => `${kind.toLowerCase()}:`);

/** Changes a policy, or adds one. @param {{user: AclUser, policy?: AclPolicy, onClose: () => void}} props */
function PolicyForm({user, policy, onClose}) {
  const [resource, setResource] = useState(policy?.resource ?? '');
  const policy_type = policy?.policy_type ?? 'Custom';
  const replaced = !policy && user.policies.find((one) => one.policy_type === policy_type && normal(one.resource) === normal(resource));
  const work = async (/** @type {FormData} */ fields) => {
    await acl.putPolicy(user.name, {
      resource, policy_type, decision: `${fields.get('decision')}`, actions: fields.getAll('action').map(String),
      source_ips: `${fields.get('sources')}`.split(/[\s,]+/).filter(Boolean),
    });
    report(say`Saved the policy for ${resource}.`);
  };
  return html`<${FormDialog} title=${policy ? say`Edit a policy of user "${user.name}"` : say`Add a policy to user "${user.name}"`} does=${say`Save`} work=${work} onClose=${onClose}>
    <label>${say`Resource`}<input required readonly=${!!policy} placeholder="Topic:orders" autocomplete="off" autocapitalize="off" spellcheck=${false} defaultValue=${policy?.resource}
      aria-describedby="resource-hint" onInput=${(/** @type {InputEvent} */ event) => setResource(typed(event))} /></label>
    <span id="resource-hint" class="under">${say`Topic:NAME, Group:NAME, Cluster:NAME or *. A name that ends with * is a prefix.`}</span>
    <fieldset class="targets"><legend>${say`Actions`}</legend>${[...ACTIONS, 'All'].map((action) => html`<label class="toggle" key=${action}>
      <input type="checkbox" name="action" value=${action} defaultChecked=${policy?.actions.includes(action)} /> <span>${action}</span></label>`)}</fieldset>
    <${Choice} label=${say`Decision`} name="decision" value=${policy?.decision ?? 'Allow'} options=${[['Allow', say`Allow`], ['Deny', say`Deny`]]} />
    <label>${say`Source addresses (optional)`}<input name="sources" placeholder="10.0.0.0/8, 127.0.0.1" autocomplete="off" spellcheck=${false} defaultValue=${policy?.source_ips.join(', ')} /></label>
    ${replaced && html`<p class="banner warn" role="status">${say`A user has one policy per resource, so this replaces:`} <${PolicyLine} policy=${replaced} /></p>`}<//>`;
}
