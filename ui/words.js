// What the console says, in the reader's language. English stands where it is said; `chinese.js` has the other.

import {chinese} from './chinese.js';
import {admin} from './chinese-admin.js';
import {api} from './chinese-api.js';
import {broker} from './chinese-broker.js';
import {doctor} from './chinese-doctor.js';
import {translator} from './sentences.js';

const CHOICE = 'language';

/** The language of this page: that of the browser, unless another one was chosen. */
export const language = (localStorage.getItem(CHOICE) ?? navigator.language).startsWith('zh') ? 'zh' : 'en';

document.documentElement.lang = language === 'zh' ? 'zh-CN' : 'en';

/** Translates an error, a finding or another sentence of the server. */
export const sayCoded = translator(language === 'zh' ? {...admin, ...api, ...broker, ...doctor} : {});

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
