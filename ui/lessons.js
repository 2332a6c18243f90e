// Lessons: the list to choose from, the running lesson with its controls, and the link back to it from other pages.

import {useEffect, useRef, useState} from 'preact/hooks';
import * as api from './api.js';
import {hue} from './lanes.js';
import {useFresh} from './live.js';
import {Copy, html, Nothing, Panel, Problem, useAction} from './parts.js';
import {to} from './route.js';
import {language, say, showIn} from './words.js';

/** @import {LessonAction, LessonInfo, Slide, SlidePart} from './api-types.js' */

/** Going back restarts the server of `rmq-lite demo`, which may reject the first attempt; a browser would then give up. */
const RECONNECT_MS = 500;

/** The keys of a keyboard and of a presenter's remote control. @type {Record<string, LessonAction>} */
const KEYS = {ArrowRight: 'next', PageDown: 'next', ArrowLeft: 'back', PageUp: 'back'};

/** The class of a message in a drawing, by the mark at its end. @type {Record<string, string>} */
const MARKS = {'✗': 'failed', '…': 'blocked'};

/** Whether the URL or the language button has set the page's language. */
const hasChosenLanguage = () => new URLSearchParams(location.search).has('lang') || localStorage.getItem('language') !== null;

/** Returns whether the browser tab is visible. */
function useVisible() {
  const [visible, setVisible] = useState(!document.hidden);
  useEffect(() => {
    const update = () => setVisible(!document.hidden);
    document.addEventListener('visibilitychange', update);
    return () => document.removeEventListener('visibilitychange', update);
  }, []);
  return visible;
}

/**
 * Follows the running lesson. A hidden tab holds no connection, because a browser has only six for each server.
 * @returns {{slide: Slide | null | undefined, connected: boolean}} `slide` is null while no lesson is running
 */
function useSlide() {
  const [slide, setSlide] = useState(/** @type {Slide | null | undefined} */ (undefined));
  const [connected, setConnected] = useState(false);
  const [attempt, setAttempt] = useState(0);
  const visible = useVisible();
  useEffect(() => {
    if (!visible) return undefined;
    const events = api.events('lesson');
    let timer = 0;
    events.onmessage = ({data}) => {
      setSlide(JSON.parse(data));
      setConnected(true);
    };
    events.onerror = () => {
      events.close();
      setConnected(false);
      timer = setTimeout(() => setAttempt(attempt + 1), RECONNECT_MS);
    };
    return () => {
      events.close();
      clearTimeout(timer);
    };
  }, [attempt, visible]);
  // The console of a lesson's own server follows `--lang`.
  const wanted = slide?.steps.length && !slide.console ? slide.language : '';
  useEffect(() => {
    if ((wanted === 'en' || wanted === 'zh') && !hasChosenLanguage()) showIn(wanted);
  }, [wanted]);
  return {slide, connected};
}

/** @param {string} sign */
const icon = (sign) => html`<span aria-hidden="true">${sign}</span>`;

/** @param {Slide} slide @returns {string} */
const progress = ({steps, step_count: count}) => say`Step ${steps.length} of ${Math.max(count ?? 0, steps.length)}`;

/** The link from other pages back to the running lesson; nothing while none is running. */
export function LessonLink() {
  const {value} = useFresh(api.lessons, useVisible());
  return value?.running ? html`<${RunningLink} />` : null;
}

function RunningLink() {
  const {slide} = useSlide();
  return slide && html`<a class="lesson-link" href=${to('lessons', slide.name)} title=${slide.title}>${say`Back to the lesson`}${
    slide.steps.length > 0 && ` · ${progress(slide)}`}</a>`;
}

/** @param {{name: string}} props the list is shown unless this lesson is running */
export function LessonPage({name}) {
  const {slide, connected} = useSlide();
  if (slide === undefined) return html`<${Nothing} />`;
  return slide && slide.name === name ? html`<${Player} slide=${slide} connected=${connected} />` : html`<${Catalog} slide=${slide} />`;
}

/** @param {{slide: Slide | null}} props */
function Catalog({slide}) {
  const {value, error} = useFresh(api.lessons, null);
  const {run, problem} = useAction();
  const start = (/** @type {string} */ name) => run(async () => {
    await api.controlLesson({action: 'start', name, language});
    location.hash = to('lessons', name);
  });
  const row = (/** @type {LessonInfo} */ lesson) => {
    const [title, summary] = language === 'zh' ? [lesson.title_zh, lesson.summary_zh] : [lesson.title, lesson.summary];
    return html`<li key=${lesson.name}><h3>${title}</h3><p>${summary}</p>
      <div><span class="quiet">${say`${lesson.step_count} steps`}</span>${slide?.name === lesson.name
        ? html`<a href=${to('lessons', lesson.name)}>${say`Continue the lesson`}</a>`
        : html`<button type="button" class="plain" aria-label=${say`Start the lesson: ${title}`} onClick=${() => start(lesson.name)}>${say`Start the lesson`}</button>`}</div></li>`;
  };
  return html`<${Panel} id="lesson" title=${say`Lessons`}>${value ? html`<div class="inside">
    <p>${value.lessons
      ? say`Each lesson runs on its own temporary server, so your messages and clock are not affected. Starting a lesson replaces the running one.`
      : say`This server cannot run lessons. To list them in a terminal, run ${html`<${Copy} text="rmq-lite demo" />`}`}</p>
    <ul class="lesson-list">${value.lessons?.map(row)}</ul>
    ${slide && !value.lessons && html`<p><a href=${to('lessons', slide.name)}>${slide.title}</a></p>`}
    <${Problem} problem=${problem} /></div>` : html`<${Nothing} error=${error} />`}<//>`;
}

/** @param {{slide: Slide, connected: boolean}} props */
function Player({slide, connected}) {
  const {name, title, steps, parts, state} = slide;
  const {run, problem} = useAction();
  const [code, setCode] = useState('');
  const isOver = state === 'finished' || state === 'failed';
  /** @type {Record<LessonAction, boolean>} */
  const enabled = {start: true, restart: true, stop: true, back: steps.length > 1, next: steps.length > 0 && !isOver};
  const can = (/** @type {LessonAction} */ action) => connected && enabled[action];
  const perform = (/** @type {LessonAction} */ action) => can(action) && run(() => api.controlLesson({action, ...action === 'start' && {name, language}}));
  const button = (/** @type {LessonAction} */ action, /** @type {string} */ label, kind = 'plain') =>
    html`<button type="button" class=${kind} aria-disabled=${!can(action)} onClick=${() => perform(action)}>${label}</button>`;

  const onKey = useRef(/** @type {(key: string) => boolean} */ (() => false));
  onKey.current = (key) => {
    const names = parts.flatMap((part) => (part.kind === 'code' ? part.snippets.map(([of]) => of) : []));
    if (key === 'c' && names.length > 0) setCode(names[(Math.max(0, names.indexOf(code)) + 1) % names.length]);
    if (key in KEYS) perform(KEYS[key]);
    return key in KEYS;
  };
  useEffect(() => {
    const listen = (/** @type {KeyboardEvent} */ event) => {
      const isElsewhere = /** @type {HTMLElement} */ (event.target).matches('input, textarea, select, pre') || document.querySelector('dialog');
      if (isElsewhere || event.repeat || event.ctrlKey || event.metaKey || event.altKey) return;
      if (onKey.current(event.key)) event.preventDefault();
    };
    document.addEventListener('keydown', listen);
    return () => document.removeEventListener('keydown', listen);
  }, []);

  // Any client may post a slide, so the link is checked.
  const ownConsole = /^http:\/\/127\.0\.0\.1:\d+$/.test(slide.console ?? '') && `${slide.console}/?lang=${language}`;
  return html`<div class="lesson" data-state=${state}>
    <div class="lesson-bar"><h2 lang=${slide.language}>${title}</h2>
      <div role="group" aria-label=${say`Lesson controls`}>${button('restart', say`${icon('↺')} Restart`)}
        ${button('back', say`${icon('←')} Back`)}${button('next', say`Next ${icon('→')}`, 'plain main-choice')}</div></div>
    <progress aria-hidden="true" value=${steps.length} max=${slide.step_count || 1}></progress>
    <${Problem} problem=${problem} />
    <${Panel} id="lesson" title=${html`<span aria-live="polite">${steps.length > 0 ? `${progress(slide)} · ${steps.at(-1)}` : isOver ? say`The lesson failed` : say`Starting the lesson’s server…`}</span>`}>
      <div class="inside" lang=${slide.language} key=${steps.length}>
        ${parts.map((part, at) => html`<div class="part" key=${at}>${columns(part, code, setCode)}</div>`)}</div><//>
    <p class="lesson-more"><a href=${to('lessons')}>${say`All lessons`}</a>
      ${ownConsole && html`<a href=${ownConsole} target="_blank" rel="noopener" title=${say`Reachable only on the machine that runs rmq-lite`}>${say`Open the lesson’s own console`}</a>`}
      ${slide.language !== language && button('start', say`Show this lesson in English`, 'link')}
      ${ownConsole && button('stop', say`Stop the lesson`, 'link')}
      <span class="quiet">${say`Keys: ← back, → next, c switches the code language`}</span></p></div>`;
}

/** Returns the two columns of a part. @param {SlidePart} part @param {string} code the selected language @param {(name: string) => void} setCode */
function columns(part, code, setCode) {
  switch (part.kind) {
    case 'text': return html`<span>${part.label}</span><p data-tone=${part.tone}>${part.text}</p>`;
    case 'command': return html`<span>${part.label}</span><p><${Copy} text=${part.text} /></p>`;
    case 'listing': return html`<span>${part.label}</span><pre tabindex="0">${part.lines.join('\n')}</pre>`;
    case 'code': {
      const [selected, text] = part.snippets.find(([name]) => name === code) ?? part.snippets[0] ?? [];
      return html`<span>${say`code`}</span><div><div class="tabs" role="group" aria-label=${say`Code language`}>
        ${part.snippets.map(([name]) => html`<button type="button" key=${name} aria-pressed=${name === selected} onClick=${() => setCode(name)}>${name}</button>`)}</div>
        <pre class="code" tabindex="0">${text}</pre></div>`;
    }
    case 'sequence': return html`<${Sequence} ...${part} />`;
    default: return part.lanes.map(({name, items}) => html`<span>${name}</span><div class="lane"><ol aria-label=${name}>
      ${items.map((item, at) => html`<li key=${`${at} ${item}`} class=${`chip ${MARKS[item.slice(-1)] ?? ''}`} style=${{'--hue': hue(item.split('·')[0])}}>${item}</li>`)}</ol></div>`);
  }
}

/** @param {Extract<SlidePart, {kind: 'sequence'}>} props a row from an actor to itself is a note */
const Sequence = ({actors, rows}) => html`<div class="sequence" style=${{gridTemplateColumns: `repeat(${2 * actors.length}, minmax(0, 1fr))`}}>
  ${actors.map((actor, at) => html`<b style=${{gridArea: `1 / ${2 * at + 1} / 2 / span 2`}}>${actor}</b>
    <i style=${{gridArea: `2 / ${2 * at + 2} / span ${rows.length}`}}></i>`)}
  ${rows.map(([from, to, text], at) => (from === to
    ? html`<code key=${at} style=${{gridArea: `${at + 2} / ${2 * from + 2} / auto / -1`}}>${text}</code>`
    : html`<span key=${at} class=${to < from ? 'back info' : 'info'}
        style=${{gridArea: `${at + 2} / ${2 * Math.min(from, to) + 2} / auto / ${2 * Math.max(from, to) + 2}`}}>${text}</span>`))}</div>`;
