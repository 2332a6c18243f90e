// Pieces that every page is made of.

import {h, render} from 'preact';
import {useEffect, useLayoutEffect, useRef, useState} from 'preact/hooks';
import htm from 'htm';
import {say} from './words.js';

export const html = htm.bind(h);

/** Copies a text; pages that were not loaded from localhost may not use the clipboard the modern way. */
/** @param {string} text */
async function copy(text) {
  if (navigator.clipboard) return navigator.clipboard.writeText(text);
  const area = document.createElement('textarea');
  area.value = text;
  area.className = 'offscreen';
  document.body.append(area);
  area.select();
  const copied = document.execCommand('copy');
  area.remove();
  if (!copied) throw new Error('not copied');
}

/** @param {{text: string, children?: any}} props `children` is shown instead of the text */
export function Copy({text, children}) {
  const [state, setState] = useState('');
  const timer = useRef(0);
  useEffect(() => () => clearTimeout(timer.current), []);
  const click = async () => {
    setState(await copy(text).then(() => say`copied`, () => say`copy failed: select the text`));
    clearTimeout(timer.current);
    timer.current = setTimeout(() => setState(''), 1500);
  };
  return html`<button type="button" class=${`copy ${state && 'done'}`} onClick=${click}>
    <code>${children ?? text}</code><span class="copy-word" aria-live="polite">${state || say`copy`}</span>
  </button>`;
}

/** What is made only when somebody unfolds it. @param {{label: any, open?: boolean, children?: any}} props */
export function Folded({label, open = false, children}) {
  const [isOpen, setOpen] = useState(open);
  const toggle = (/** @type {Event} */ event) => setOpen(/** @type {HTMLDetailsElement} */ (event.target).open);
  return html`<details open=${isOpen} onToggle=${toggle}><summary>${label}</summary>${isOpen && children}</details>`;
}

/** @param {{label: string, value: any, note?: any, tone?: string, broad?: boolean, title?: string}} props `broad` makes room for a long note */
export const Tile = ({label, value, note, tone = '', broad = false, title}) => html`<div class=${`tile ${tone} ${broad ? 'broad' : ''}`} title=${title}>
  <div class="tile-label">${label}</div>
  <div class="tile-value">${value}</div>
  <div class="tile-note">${note}</div>
</div>`;

/** Says by colour, and by name to who cannot see it, whether a group is online. @param {{online: boolean}} props */
export const Online = ({online}) => {
  const word = online ? say`online` : say`offline`;
  return html`<span class=${`dot ${online ? 'good' : ''}`} role="img" aria-label=${word} title=${word}></span>`;
};

/** @param {{tone?: string, title?: string, small?: boolean, children?: any}} props `small` is for narrow screens only */
export const Badge = ({tone = '', title, small, children}) =>
  html`<span class=${`badge ${tone} ${small ? 'small' : ''}`} title=${title}>${children}</span>`;

/** What stands where there is nothing, or not yet. @param {{error?: string | null, children?: any}} props */
export const Nothing = ({error, children}) => html`<p class="nothing">${error || children || '…'}</p>`;

/** @param {{title: any, tally?: any, children?: any, id: string, tools?: any}} props */
export const Panel = ({title, tally, children, id, tools}) => html`<section class="panel" aria-labelledby=${id}>
  <div class="panel-head"><h2 id=${id}>${title} <span class="tally">${tally}</span></h2>${tools}</div>
  ${children}
</section>`;

/** Names with what they are. @param {{facts: [string, any][]}} props facts without a value are left out */
export const Facts = ({facts}) => html`<dl class="facts">${facts.filter(([, value]) => value !== null && value !== undefined && value !== '')
  .map(([name, value]) => html`<div key=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

/** Texts of which one is shown. @param {{label: string, id: string, texts: [string, any][]}} props */
export function Tabs({label, id, texts}) {
  const [wanted, setChosen] = useState(0);
  const chosen = Math.min(wanted, texts.length - 1);
  const move = (/** @type {KeyboardEvent} */ event) => {
    const step = event.key === 'ArrowRight' ? 1 : event.key === 'ArrowLeft' ? -1 : 0;
    if (!step) return;
    const next = (chosen + step + texts.length) % texts.length;
    setChosen(next);
    document.getElementById(`${id}-${next}`)?.focus();
  };
  return html`<div class="tabs" role="tablist" aria-label=${label} onKeyDown=${move}>
      ${texts.map(([name], at) => html`<button type="button" role="tab" key=${name} id=${`${id}-${at}`}
        aria-selected=${at === chosen} aria-controls=${`${id}-text`} tabindex=${at === chosen ? 0 : -1}
        onClick=${() => setChosen(at)}>${name}</button>`)}
    </div>
    <div class="code" id=${`${id}-text`} role="tabpanel" aria-labelledby=${`${id}-${chosen}`} tabindex="0">${texts[chosen][1]}</div>`;
}

/** A modal dialog. Esc closes it. @param {{title: any, onClose: () => void, children?: any}} props */
export function Dialog({title, onClose, children}) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useLayoutEffect(() => {
    const opener = /** @type {HTMLElement | null} */ (document.activeElement);
    dialog.current?.showModal();
    return () => queueMicrotask(() => opener?.focus());
  }, []);
  // The browser does this too, except in a search field that has text.
  const key = (/** @type {KeyboardEvent} */ event) => { if (event.key === 'Escape' && !event.isComposing) dialog.current?.close(); };
  return html`<dialog ref=${dialog} aria-labelledby="question" onClose=${onClose} onKeyDown=${key}><h2 id="question">${title}</h2>${children}</dialog>`;
}

/** @typedef {{busy: boolean, problem: string, run: <T>(work: () => Promise<T>) => Promise<T | undefined>}} Action */

/** Does what a button is for: tells whether it is under way, and why it has failed. @returns {Action} */
export function useAction() {
  const [state, setState] = useState({busy: false, problem: ''});
  /** @type {Action['run']} */
  const run = async (work) => {
    setState({busy: true, problem: ''});
    try {
      const done = await work();
      setState({busy: false, problem: ''});
      return done;
    } catch (cause) {
      setState({busy: false, problem: /** @type {Error} */ (cause).message});
      return undefined;
    }
  };
  return {...state, run};
}

/** Why something has failed. @param {{problem: string}} props */
export const Problem = ({problem}) => (problem ? html`<p class="banner bad" role="alert">${problem}</p>` : null);

/** How long a report stays on the screen. */
const REPORT_MS = 10_000;
/** Removes the report that is shown, if any. */
let dismiss = () => {};

/** Reports what was done, in a toast that outlives the page it was done on. @param {any} text a text, or what `say` returns */
export function report(text) {
  dismiss();
  const toast = Object.assign(document.createElement('div'), {className: 'toast', role: 'status', popover: 'manual'});
  document.body.append(toast);
  // As a popover it is drawn above an open dialog.
  toast.showPopover();
  render(text, toast);
  const timer = setTimeout(() => dismiss(), REPORT_MS);
  dismiss = () => {
    clearTimeout(timer);
    toast.remove();
  };
}

/**
 * Asks for confirmation of an action that cannot be undone. The title names the object.
 * @param {{title: any, does: string, work: () => Promise<any>, done?: any, harmless?: boolean, cancel?: string, onClose: () => void, children?: any}} props
 *   `does` labels the button; `done` is the text to report afterwards, or a function from the result of `work` to that text;
 *   `harmless` is for an action that destroys nothing; `cancel` labels the other button
 */
export function Sure({title, does, work, done, harmless = false, cancel = say`Cancel`, onClose, children}) {
  const {busy, problem, run} = useAction();
  const click = () => run(async () => {
    const result = await work();
    onClose();
    if (done) report(typeof done === 'function' ? done(result) : done);
  });
  return html`<${Dialog} title=${title} onClose=${onClose}>${children}<${Problem} problem=${problem} />
    <p class="choices"><button type="button" class=${`plain ${harmless ? 'main-choice' : 'danger'}`} disabled=${busy} onClick=${click}>${does}</button>
      <button type="button" class="plain" autofocus onClick=${onClose}>${cancel}</button></p><//>`;
}

/** A thing's values as a row for a spreadsheet. @param {unknown[]} values */
const row = (values) => `${values.map((value) => {
  const text = typeof value === 'object' && value !== null ? JSON.stringify(value) : String(value ?? '');
  // What somebody else has written must not become a formula.
  const plain = typeof value !== 'number' && /^[=+\-@\t\r]/.test(text) ? `'${text}` : text;
  return `"${plain.replaceAll('"', '""')}"`;
}).join(',')}\r\n`;

/** Saves things as a file: a line of JSON each, or with `.csv` a row each. @param {string} name @param {object[]} things */
export function save(name, things) {
  const [type, lines] = name.endsWith('.csv')
    // Without the mark at the beginning some spreadsheets take the text for another encoding.
    ? ['text/csv', ['\uFEFF', row(Object.keys(things[0] ?? {})), ...things.map((thing) => row(Object.values(thing)))]]
    : ['application/jsonl', things.map((thing) => `${JSON.stringify(thing)}\n`)];
  saveFile(name, new Blob(lines, {type}));
}

/** @param {string} name @param {Blob} content */
export function saveFile(name, content) {
  const link = document.createElement('a');
  link.href = URL.createObjectURL(content);
  link.download = name;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
}

/**
 * Binds an input to a value that arrives late, such as one from the URL. The browser owns the text, so a render never undoes a keystroke;
 * the text is replaced only by a value that did not come from this input.
 * @param {string} value @param {(text: string) => void} onText
 * @returns {{ref: {current: HTMLInputElement | null}, submit: () => void}} `submit` passes the trimmed text to `onText`
 */
export function useDraft(value, onText) {
  const ref = useRef(/** @type {HTMLInputElement | null} */ (null));
  /** Texts that were submitted and have not come back as `value` yet. */
  const submitted = useRef(/** @type {string[]} */ ([]));
  useLayoutEffect(() => {
    const at = submitted.current.indexOf(value);
    submitted.current = at < 0 ? [] : submitted.current.slice(at + 1);
    if (at < 0 && ref.current) ref.current.value = value;
  }, [value]);
  const submit = () => {
    const text = ref.current?.value.trim() ?? '';
    if (text !== (submitted.current.at(-1) ?? value)) submitted.current.push(text);
    onText(text);
  };
  return {ref, submit};
}

/** A field that filters a list. @param {{label: string, value: string, onText: (text: string) => void, atOnce?: boolean, placeholder?: string}} props
 * `atOnce`: on each keystroke, not only on Enter or blur */
export function Narrow({label, value, onText, atOnce, placeholder}) {
  const {ref, submit} = useDraft(value, onText);
  return html`<label><span>${label}</span><input ref=${ref} placeholder=${placeholder} autocomplete="off" spellcheck=${false} ...${{[atOnce ? 'onInput' : 'onChange']: submit}} /></label>`;
}

/** Text of an input event. @param {Event} event */
export const typed = (event) => /** @type {HTMLInputElement} */ (event.target).value;
