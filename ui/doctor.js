// What clients do that cannot work, with what to do about it; nothing while all is well. Notes stay folded.

import * as api from './api.js';
import {useFresh} from './live.js';
import {Badge, Folded, html} from './parts.js';
import {say, sayCoded} from './words.js';

/** @import {Finding} from './api-types.js' */

/** Findings that are shown before one asks for the others. */
const SHOWN = 5;

/** @param {{about?: string}} props `about` names the topic or group that is meant, if not all are */
export function Doctor({about}) {
  const {value} = useFresh(api.doctor, null, '', 'findings');
  const isMeant = (/** @type {Finding} */ {subject_text: {params}}) => !about || params.group === about || params.topic === about;
  const findings = (value?.findings ?? []).filter(isMeant);
  if (findings.length === 0) return null;
  const notes = findings.filter(({severity}) => severity === 'note');
  const others = findings.filter(({severity}) => severity !== 'note');
  const folded = notes.length > 0 && html`<${Folded} label=${notes.length === 1 ? say`1 note of the doctor` : say`${notes.length} notes of the doctor`}>
    <${Findings} findings=${notes} /><//>`;
  if (others.length === 0) return html`<div class="notes">${folded}</div>`;
  return html`<section class="panel found" aria-labelledby="doctor">
    <h2 id="doctor">${say`What looks wrong`}</h2>
    <${Findings} findings=${others.slice(0, SHOWN)} />
    ${others.length > SHOWN && html`<${Folded} label=${say`Show ${others.length - SHOWN} more`}><${Findings} findings=${others.slice(SHOWN)} /><//>`}
    ${folded}
  </section>`;
}

/** A sentence with commands between backticks. @param {string} text */
const withCode = (text) => text.split('`').map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

/** @param {{findings: Finding[]}} props */
function Findings({findings}) {
  const severity = {error: say`error`, warning: say`warning`, note: say`note`};
  return html`<table class="cards"><thead class="offscreen"><tr><th scope="col">${say`How bad`}</th><th scope="col">${say`What`}</th></tr></thead>
    <tbody>${findings.map((one) => html`<tr key=${`${one.id} ${one.subject}`}>
      <td class="what"><${Badge} tone=${one.severity === 'error' ? 'bad' : one.severity === 'warning' ? 'warn' : ''}>${severity[one.severity]}<//></td>
      <td class="finding">${sayCoded(one)}<span class="under">${withCode(sayCoded(one.remedy_text))}</span></td>
    </tr>`)}</tbody></table>`;
}
