// The lesson that `rmq-lite demo` tells at a terminal: the same step, with the same drawings as they move.

import {useEffect, useState} from 'preact/hooks';
import {hue} from './lanes.js';
import {Copy, html, Nothing, Panel, Tabs} from './parts.js';
import {to} from './route.js';
import {say} from './words.js';

/** @import {Slide, SlidePart} from './api-types.js' */

/** Going back a step starts the server anew, which may refuse the first try; a browser would give up then. */
const AGAIN_MS = 500;

/** @returns {Slide | null | undefined} null while no lesson runs */
function useSlide() {
  const [slide, setSlide] = useState(/** @type {Slide | null | undefined} */ (undefined));
  const [tries, setTries] = useState(0);
  useEffect(() => {
    const events = new EventSource('/api/v1/lesson');
    let timer = 0;
    events.onmessage = ({data}) => setSlide(JSON.parse(data));
    events.onerror = () => {
      events.close();
      timer = setTimeout(() => setTries(tries + 1), AGAIN_MS);
    };
    return () => {
      events.close();
      clearTimeout(timer);
    };
  }, [tries]);
  return slide;
}

/** @param {{name: string}} props without a name, whichever lesson runs */
export function LessonPage({name}) {
  const slide = useSlide();
  if (slide === undefined) return html`<${Nothing} />`;
  if (!slide || (name && name !== slide.name)) {
    // A link from elsewhere must not put a command of its own here.
    const command = html`<${Copy} text=${/^[a-z][a-z-]*$/.test(name) ? `rmq-lite demo ${name}` : 'rmq-lite demo'} />`;
    return html`<${Panel} id="lesson" title=${say`Lessons`}><div class="inside">
      <p>${say`Each lesson has a server of its own. Type ${command} and open the address that it names.`}</p>
      ${slide && html`<p>${say`At this one: ${html`<a href=${to('lessons', slide.name)}>${slide.title}</a>`}`}</p>`}</div><//>`;
  }
  const {title, language, steps, parts} = slide;
  return html`<div class="lesson" lang=${language}>
    <div class="title"><h2>${title}</h2></div>
    <ol class="outline">${steps.map((step, at) => html`<li key=${at} aria-current=${at === steps.length - 1 ? 'step' : undefined}>${step}</li>`)}</ol>
    ${steps.length > 0 && html`<${Panel} id="lesson" title=${steps.at(-1)}><div class="inside" key=${steps.length}>
      ${parts.map((part, at) => html`<div class="part" key=${at}>${shown(part, `part-${at}`)}</div>`)}</div><//>`}</div>`;
}

/** Returns what stands in the two columns of a part. @param {SlidePart} part @param {string} id */
function shown(part, id) {
  switch (part.kind) {
    case 'text': return html`<span>${part.label}</span><p data-tone=${part.tone}>${part.text}</p>`;
    case 'command': return html`<span>${part.label}</span><p><${Copy} text=${part.text} /></p>`;
    case 'listing': return html`<span>${part.label}</span><pre tabindex="0">${part.lines.join('\n')}</pre>`;
    case 'code': return html`<span></span><div><${Tabs} id=${id} label=${say`The same in code`} texts=${part.snippets} /></div>`;
    case 'sequence': return html`<${Sequence} ...${part} />`;
    default: return part.lanes.map(({name, items}) => html`<span>${name}</span><div class="lane"><ol aria-label=${name}>
      ${items.map((item, at) => html`<li key=${`${at} ${item}`} class="chip" style=${{'--hue': hue(item.split('·')[0])}}>${item}</li>`)}</ol></div>`);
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

/** The link from other pages back to the running lesson. */
export function LessonLink() {
  return null;
}
