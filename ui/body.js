// The body of a message as whatever it turns out to be: JSON that folds, text in some encoding, gzip, bytes.

import {bytes, count} from './format.js';
import {useFresh} from './live.js';
import {Folded, html, Nothing, Tabs} from './parts.js';
import {say} from './words.js';

/** @import {Message} from './api-types.js' */

/** Bytes that are unpacked at most: a small body can unpack to more than a browser holds. */
const UNPACKED_MAX = 4 << 20;
/** JSON is unfolded to this depth at first, where it has no more than so many parts. */
const [OPEN_DEPTH, OPEN_PARTS] = [2, 50];

/** @param {{message: Message}} props */
export function Body({message}) {
  const {value, error} = useFresh(() => examine(message), message.body);
  if (!value || !message.body) return html`<${Nothing} error=${error}>${value && say`The body is empty.`}<//>`;
  return html`<div class="inside"><${Tabs} id="view" label=${say`View`} texts=${value.views} /><p class="quiet">${value.facts.join(', ')}</p></div>`;
}

/** Finds out in which ways a body can be shown. @param {Message} message */
async function examine({body, body_encoding}) {
  const raw = body_encoding === 'text' ? new TextEncoder().encode(body) : Uint8Array.from(atob(body), (letter) => letter.charCodeAt(0));
  const unpacked = raw[0] === 0x1f && raw[1] === 0x8b ? await gunzip(raw).catch(() => null) : null;
  const isCut = !!unpacked && unpacked.length >= UNPACKED_MAX;
  const [encoding, text] = decode(unpacked ?? raw, isCut);
  const json = parse(text);
  return {
    views: [json && ['JSON', html`<${Json} name="" value=${json} depth=${0} />`], text && [unpacked ? say`Decompressed` : say`Text`, text], [say`Hex`, hex(raw)]].filter(Boolean),
    facts: [bytes(raw.length), unpacked && 'gzip', encoding, isCut && say`only the first 4 MiB are decompressed`].filter(Boolean),
  };
}

/** @param {Uint8Array<ArrayBuffer>} packed */
async function gunzip(packed) {
  const reader = new Blob([packed]).stream().pipeThrough(new DecompressionStream('gzip')).getReader();
  const parts = [];
  for (let length = 0; length < UNPACKED_MAX;) {
    const {value} = await reader.read();
    if (!value) break;
    parts.push(value);
    length += value.length;
  }
  await reader.cancel();
  return new Uint8Array(await new Blob(parts).slice(0, UNPACKED_MAX).arrayBuffer());
}

/** Returns the first encoding in which bytes are text, and the text. GB18030 includes GBK, the default of Java on a Chinese Windows.
 * @param {Uint8Array} raw @param {boolean} isCut whether they may end amid a character */
function decode(raw, isCut) {
  const marked = {'255,254': 'UTF-16LE', '254,255': 'UTF-16BE'}[raw.subarray(0, 2).join()];
  for (const encoding of marked ? [marked] : ['UTF-8', 'GB18030']) {
    try {
      const text = new TextDecoder(encoding, {fatal: true}).decode(raw, {stream: isCut});
      if (encoding === 'UTF-8' || !/[\0-\x08\x0e-\x1f]/.test(text)) return [encoding, text];
    } catch {
      // Not this one.
    }
  }
  return ['', ''];
}

/** Parses an object or a list; each plain value stays as it is written, because a Java long does not fit a number here. @param {string} text */
function parse(text) {
  const written = (/** @type {string} */ _, /** @type {any} */ value, /** @type {{source?: string}} */ {source} = {}) =>
    (value !== null && typeof value === 'object' ? value : source ?? JSON.stringify(value));
  try {
    return /^\s*[[{]/.test(text) ? JSON.parse(text, written) : null;
  } catch {
    return null;
  }
}

/** @param {{name: string, value: object | string, depth: number}} props @returns {any} */
function Json({name, value, depth}) {
  if (typeof value === 'string') return html`<div>${name}<span class=${value.startsWith('"') ? 'text' : 'value'}>${value}</span></div>`;
  const [parts, isList] = [Object.entries(value), Array.isArray(value)];
  const size = isList ? `[${count(parts.length)}]` : `{${count(parts.length)}}`;
  return html`<${Folded} label=${name + size} open=${depth < OPEN_DEPTH && parts.length <= OPEN_PARTS}>${parts.map(([key, part]) =>
    html`<${Json} key=${key} name=${`${isList ? key : JSON.stringify(key)}: `} value=${part} depth=${depth + 1} />`)}<//>`;
}

/** Bytes as `hexdump -C` shows them, the first few thousand. @param {Uint8Array} all */
function hex(all) {
  const lines = [];
  for (let at = 0; at < Math.min(all.length, 4096); at += 16) {
    const line = [...all.subarray(at, at + 16)];
    const letters = line.map((byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${at.toString(16).padStart(6, '0')}  ${line.map((byte) => byte.toString(16).padStart(2, '0')).join(' ').padEnd(47)}  ${letters}`);
  }
  return lines.join('\n') + (all.length > 4096 ? '\n…' : '');
}
