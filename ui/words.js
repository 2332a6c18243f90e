// What the console says, in the reader's language. English stands where it is said; `chinese.js` has the other.

import {chinese} from './chinese.js';
import {causes, findings, refusals} from './chinese-server.js';
import {translator} from './sentences.js';

const CHOICE = 'language';

/** The language of this page: that of the browser, unless another one was chosen. */
export const language = (localStorage.getItem(CHOICE) ?? navigator.language).startsWith('zh') ? 'zh' : 'en';

document.documentElement.lang = language === 'zh' ? 'zh-CN' : 'en';

/** Says a refusal of the server, which comes in English. */
export const sayRefusal = translator(language === 'zh' ? {...refusals, ...causes} : {});

/** Says a finding of the doctor or its remedy, which come in English. */
export const sayFinding = translator(language === 'zh' ? findings : {});

/** Chooses the other language, and loads the page again. */
export function translate() {
  localStorage.setItem(CHOICE, language === 'zh' ? 'en' : 'zh');
  location.reload();
}

/**
 * Says something: say`${count} messages`. What is put in may also be an element; then a list is returned.
 * @param {TemplateStringsArray} parts
 * @param {any[]} values
 * @returns {any}
 */
export function say(parts, ...values) {
  const english = parts.reduce((text, part, at) => `${text}{${at - 1}}${part}`);
  const text = language === 'zh' ? chinese[english] ?? english : english;
  const pieces = text.split(/\{(\d)\}/).map((piece, at) => (at % 2 ? values[Number(piece)] : piece));
  return values.some((value) => typeof value === 'object') ? pieces : pieces.join('');
}
