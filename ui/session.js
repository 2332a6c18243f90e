// Signing in and out, and the notices about access control that every page can show.

import {useLayoutEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {html, Nothing, Panel, Problem, report, saveFile, useAction} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {Overview, Session} from './api-types.js' */

/** @param {{code: string, onDone: () => void}} props `code` is that of the server's 401 */
export function SignIn({code, onDone}) {
  const hasUsers = code !== 'read-token-required';
  const [withToken, setWithToken] = useState(!hasUsers);
  const {busy, problem, run} = useAction();
  const form = useRef(/** @type {HTMLFormElement | null} */ (null));
  useLayoutEffect(() => form.current?.querySelector('input')?.focus(), [withToken]);
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const {name, password} = Object.fromEntries(new FormData(form.current ?? undefined));
    run(() => (withToken ? api.useToken(`${password}`) : api.signIn(`${name}`, `${password}`)).then(onDone));
  };
  const reason = !hasUsers ? say`This console has the cluster's credentials, so other machines need its token.`
    : code === 'token-invalid' ? say`Your session has ended.` : say`This server has access control on.`;
  return html`<main class="sign-in"><${Panel} id="sign-in" title=${say`Sign in`}><form class="fields inside" ref=${form} onSubmit=${submit} key=${withToken}>
    <p class="quiet">${reason}</p>
    ${!withToken && html`<label>${say`User name (access key)`}<input name="name" required autocomplete="username" autocapitalize="off" spellcheck=${false} /></label>`}
    <label>${withToken ? say`Token (--web-token)` : say`Password (secret key)`}<input name="password" type="password" required autocomplete="current-password" /></label>
    <${Problem} problem=${problem} />
    <p class="choices"><button type="submit" class="plain main-choice" disabled=${busy}>${say`Sign in`}</button>
      ${hasUsers && html`<button type="button" class="link" onClick=${() => setWithToken(!withToken)}>${withToken ? say`Use a password` : say`Use a token`}</button>`}</p>
  </form><//></main>`;
}

/** Who is signed in. @param {{access?: Session | null}} props */
export function SignedIn({access}) {
  if (access?.protection !== 'on') return null;
  const name = access.user ?? '--web-token';
  return html`<a class="user" href=${to('access', access.user ?? '')} title=${say`Signed in as ${name}`}>${name}</a>
    <button type="button" class="plain" onClick=${() => api.signOut().catch(({message}) => report(message))}>${say`Sign out`}</button>`;
}

/** Says that the server is unprotected, or that the page leaves things out. @param {{access?: Session | null, page: string}} props */
export function AccessNotice({access, page}) {
  if (access?.protection === 'no_users') {
    return html`<p class="banner warn" role="alert">${say`This server is unprotected: access control is on, but no user exists, so nothing is checked.`}
      ${page !== 'access' && html` <a href=${to('access')}>${say`Create a user`}</a>`}</p>`;
  }
  if (!access?.restricted || page === 'access') return null;
  return html`<p class="notes quiet">${say`Only the topics, groups and messages that user "${access.user}" may access are shown.`}
    ${page === '' && !access.cluster_get && ` ${say`The server's figures, history and doctor findings need the permission Get on the cluster.`}`}
    ${' '}<a href=${to('access', access.user ?? '')}>${say`View policies`}</a></p>`;
}

/** Says whether the user may see what concerns the whole server. @param {Overview | null} overview */
export const seesCluster = (overview) => overview?.access?.cluster_get ?? true;

/** Stands for a page that the user may not see. @param {{title: string}} props */
export const NeedsCluster = ({title}) => html`<${Panel} id="denied" title=${title}><${Nothing}>${say`This page needs the permission Get on the cluster.`}<//><//>`;

/** A link to the API. A browser sends no token when it follows one, so the page then saves the response itself.
 * @param {{href: string, name: string, class?: string, download?: boolean, children?: any}} props `name` is that of the file */
export function ApiLink({name, children, ...props}) {
  const click = (/** @type {MouseEvent} */ event) => {
    if (!api.hasToken()) return;
    event.preventDefault();
    api.file(props.href).then((blob) => saveFile(name, blob), ({message}) => report(message));
  };
  return html`<a ...${props} onClick=${click}>${children}</a>`;
}
