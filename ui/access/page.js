// The Access page: users, their policies, recent denials, and why a request is allowed or denied. It is loaded when it is opened.

import {useEffect, useState} from 'preact/hooks';
import {CHANGED} from '../api.js';
import {chinese} from '../chinese.js';
import {useFresh} from '../live.js';
import {Copy, html, Nothing, Panel} from '../parts.js';
import {say} from '../words.js';
import {Denials} from './denials.js';
import {Explain} from './explain.js';
import * as acl from './requests.js';
import {translations} from './translations.js';
import {UserPage, Users} from './users.js';

/** @import {Overview, Session} from '../api-types.js' */

/** The server does not announce denials, or changes made by mqadmin or in a file. */
const POLL_MS = 3000;

Object.assign(chinese, translations);

/** @param {{name: string, overview: Overview}} props `name` selects a user */
export const AccessPage = ({name, overview: {access}}) => (access ? html`<${Protected} key=${access.user} name=${name} access=${access} />` : html`<${Off} />`);

const Off = () => html`<${Panel} id="access" title=${say`Access control is off`}><div class="inside">
  <p>${say`Every client that reaches this server may do everything. To turn access control on, restart the server with a user:`}</p>
  <p><${Copy} text="rmq-lite start --user app:secret" /></p>
  <p>${say`Or define several users and their policies in a file:`}</p>
  <p><${Copy} text="rmq-lite start --acl acl.yml" /></p>
  <pre tabindex="0">${`users:
  - {name: admin, password: change-me, type: Super}
  - name: app
    password: secret
    policies:
      - {resource: "Topic:orders", actions: [Pub, Sub]}
      - {resource: "Group:billing", actions: [Sub]}`}</pre>
  <p class="quiet">${say`Apache RocketMQ's keys work too: authenticationEnabled and authorizationEnabled, or aclEnable with a plain_acl.yml.`}</p></div><//>`;

/** Counts up after each change made on this page, and every few seconds. */
function useTick() {
  const [tick, setTick] = useState(0);
  useEffect(() => {
    const next = () => { if (!document.hidden) setTick((before) => before + 1); };
    const timer = setInterval(next, POLL_MS);
    document.addEventListener(CHANGED, next);
    return () => {
      clearInterval(timer);
      document.removeEventListener(CHANGED, next);
    };
  }, []);
  return tick;
}

/** @param {{name: string, access: Session}} props */
function Protected({name, access}) {
  const load = () => Promise.all([acl.users(), ...access.cluster_get ? /** @type {const} */ ([acl.state(), acl.denials()]) : /** @type {const} */ ([])]);
  const {value, error} = useFresh(load, useTick());
  if (!value) return html`<${Panel} id="users" title=${say`Users`}><${Nothing} error=${error} /><//>`;
  const [{users}, state, denials] = value;
  const user = users.find((one) => one.name === name);
  const missing = access.cluster_get ? say`User "${name}" does not exist.` : say`Other users need the permission Get on the cluster.`;
  return html`<div class="access">
    ${error && html`<p class="banner bad" role="alert">${error}</p>`}
    ${state?.file_problem && html`<p class="banner bad" role="alert">${say`The changed ACL file is not in force; the previous rules still are: ${state.file_problem}`}</p>`}
    ${state?.applies_policies === false && html`<p class="banner warn">${say`Policies are not applied, because authorizationEnabled is not set. Every user may use every topic and group.`}</p>`}
    ${!name ? html`<${Users} users=${users} access=${access} />` : user ? html`<${UserPage} key=${name} user=${user} access=${access} />`
      : html`<${Panel} id="users" title=${name}><${Nothing}>${missing}<//><//>`}
    ${denials ? html`<${Denials} key=${name} denials=${denials} user=${name} access=${access} /><${Explain} key=${`why ${name}`} user=${name} users=${users} />`
      : html`<p class="quiet">${say`Other users, recent denials and explanations need the permission Get on the cluster.`}</p>`}</div>`;
}
