// The console's language. English texts are written where they are used; `chinese.js` has their translations.

import {chinese} from './chinese.js';
import {admin} from './chinese-admin.js';
import {api} from './chinese-api.js';
import {broker} from './chinese-broker.js';
import {doctor} from './chinese-doctor.js';
import {translator} from './sentences.js';

const CHOICE = 'language';

/** The language of this page: `?lang=zh` in its URL (before the `#`), else the user's choice, else the browser's. */
export const language = (new URLSearchParams(location.search).get('lang') || localStorage.getItem(CHOICE) || navigator.language).startsWith('zh') ? 'zh' : 'en';

document.documentElement.lang = language === 'zh' ? 'zh-CN' : 'en';

/** Translates an error, a finding or another sentence of the server. */
export const sayCoded = translator(language === 'zh' ? {...(await import('./access/sentences.js')).access, ...admin, ...api, ...broker, ...doctor} : {});

/** Reloads the page in a language, without changing the user's stored choice. @param {'en' | 'zh'} wanted */
export function showIn(wanted) {
  if (wanted === language) return;
  const url = new URL(location.href);
  url.searchParams.set('lang', wanted);
  location.replace(url);
}

/** Stores the other language as the user's choice, and reloads the page. */
export function translate() {
  const other = language === 'zh' ? 'en' : 'zh';
  localStorage.setItem(CHOICE, other);
  if (new URLSearchParams(location.search).has('lang')) showIn(other);
  else location.reload();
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
