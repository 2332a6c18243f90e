// The search of the message browser: one field, and further filters that are folded away. The URL holds all of it.

import {useEffect, useRef, useState} from 'preact/hooks';
import {html, useDraft} from './parts.js';
import {say} from './words.js';

/** The API's name of each URL parameter. */
const FIELDS = {q: 'search', tag: 'tag', key: 'key', priority: 'priority', lite: 'lite_topic', body: 'body_contains', json: 'json', sql: 'sql', from: 'from', until: 'until'};
const FOLDED = Object.keys(FIELDS).filter((name) => name !== 'q');
/** The pause in typing after which the search runs. */
const TYPING_MS = 200;

/** Returns the search of a URL as parameters for the API. @param {URLSearchParams} query @returns {Record<string, string>} */
export const conditions = (query) => Object.fromEntries(Object.entries(FIELDS).map(([name, field]) => [field, query.get(name)]).filter(([, value]) => value));

/** @typedef {(changes: Record<string, string>) => string} Link returns the URL of this page with some parameters changed */

/** @param {{query: URLSearchParams, link: Link, isRemote: boolean, children?: any}} props `children` stand beside the field */
export function Search({query, link, isRemote, children}) {
  const active = FOLDED.filter((name) => query.get(name)).length;
  const [isOpen, setOpen] = useState(active > 0);
  const latestLink = useRef(link);
  latestLink.current = link;
  const text = query.get('q') ?? '';
  const {ref, submit} = useDraft(text, (q) => location.replace(latestLink.current({q})));
  const timer = useRef(0);
  const latestSubmit = useRef(submit);
  latestSubmit.current = submit;
  const search = (/** @type {number} */ afterMs) => {
    clearTimeout(timer.current);
    timer.current = setTimeout(() => latestSubmit.current(), afterMs);
  };
  useEffect(() => () => clearTimeout(timer.current), []);
  const enter = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    search(0);
  };
  return html`<form class="message-search" onSubmit=${enter}>
      <input type="search" ref=${ref} aria-label=${say`Search messages`} placeholder=${say`Search keys, tags, bodies or a message ID`} autocomplete="off"
        spellcheck=${false} onInput=${() => search(TYPING_MS)} />
      <button type="button" class="plain" aria-expanded=${isOpen} onClick=${() => setOpen(!isOpen)}>${active > 0 ? say`Filters (${active})` : say`Filters`}</button>
      ${children}</form>
    ${isOpen && html`<${Filters} query=${query} link=${link} isRemote=${isRemote} />`}`;
}

/** @param {{query: URLSearchParams, link: Link, isRemote: boolean}} props */
function Filters({query, link, isRemote}) {
  const submit = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const inputs = [.../** @type {HTMLFormElement} */ (event.target).querySelectorAll('input')];
    location.hash = link(Object.fromEntries(inputs.map(({name, type, value}) => [name, value && type !== 'text' ? new Date(value).toISOString() : value.trim()])));
  };
  const clear = () => { location.hash = link(Object.fromEntries(FOLDED.map((name) => [name, '']))); };
  const text = (/** @type {string} */ name, /** @type {string} */ label, example = '') =>
    html`<${Field} label=${label} value=${query.get(name) ?? ''} name=${name} placeholder=${example} />`;
  const time = (/** @type {string} */ name, /** @type {string} */ label) =>
    html`<${Field} label=${label} value=${local(query.get(name) ?? '')} name=${name} type="datetime-local" step="1" />`;
  return html`<form class="filter full" onSubmit=${submit} onReset=${clear}>
    ${text('key', say`Exact key or ID`)} ${text('tag', say`Exact tag`)} ${text('body', say`Body contains`)}
    ${text('priority', say`Priority`)} ${text('lite', say`Lite topic`)}
    ${text('json', say`JSON path`, 'order.id=42')} ${text('sql', say`SQL92 filter`, 'price > 10')}
    ${!isRemote && time('from', say`Stored from`)} ${time('until', say`Stored before`)}
    <button type="submit" class="plain">${say`Apply`}</button><button type="reset" class="plain">${say`Clear`}</button></form>`;
}

/** @param {{label: string, value: string, type?: string}} props further ones go to the input */
function Field({label, value, ...attributes}) {
  const {ref} = useDraft(value, () => {});
  return html`<label class=${attributes.type ? 'moment' : ''}><span>${label}</span><input ref=${ref} autocomplete="off" spellcheck=${false} ...${attributes} /></label>`;
}

/** Formats a time for a `datetime-local` input. @param {string} time */
function local(time) {
  const at = new Date(time);
  return Number.isNaN(at.getTime()) ? '' : new Date(at.getTime() - at.getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
}
