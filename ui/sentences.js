// Translates finished English sentences of the server, by finding the format string that each was made from.

/**
 * Translations by format string, with `{0}`, `{1}` … for its values. In a translation `{+0}` is a value that is translated in turn.
 * Where English grammar is put together from pieces, an entry lists the forms that come out instead.
 * @typedef {Record<string, string | Record<string, string>>} Catalog
 */

/** What is nested deeper stays as it is: clients choose parts of these texts, and must not exhaust the stack. */
const DEPTH_MAX = 16;

/** Returns each English form with its translation. @param {Catalog} catalog */
export const forms = (catalog) => Object.entries(catalog).flatMap(([english, other]) => (typeof other === 'string' ? [[english, other]] : Object.entries(other)));

/** Returns a function that translates what the catalog knows, and leaves the rest. @param {Catalog} catalog */
export function translator(catalog) {
  const templates = forms(catalog).map(([english, other]) => ({fixed: english.split(/\{\d\}/), other}))
    // The more a template says, the earlier it is tried.
    .sort((one, two) => two.fixed.join('').length - one.fixed.join('').length || two.fixed.length - one.fixed.length);
  /** @param {string} text @returns {string} */
  const translate = (text, depth = 0) => {
    if (depth > DEPTH_MAX) return text;
    const inner = (/** @type {string} */ part) => translate(part, depth + 1);
    for (const {fixed, other} of templates) {
      const values = valuesOf(text, fixed);
      // A plain value at the beginning is a name. With a blank in it, the template is only the end of this text.
      if (!values || (fixed[0] === '' && other.includes('{0}') && values[0].includes(' '))) continue;
      // Nor does one at the end take in the cause that follows.
      const last = values.length - 1;
      const [value, cause] = fixed.at(-1) === '' && other.includes(`{${last}}`) ? splitCause(values[last]) : [];
      if (cause) values[last] = value;
      return other.replace(/\{(\+?)(\d)\}/g, (_, nested, at) => (nested ? inner(values[at]) : values[at])) + (cause ? `: ${inner(cause)}` : '');
    }
    const [error, cause] = splitCause(text);
    return cause ? `${inner(error)}: ${inner(cause)}` : text;
  };
  return translate;
}

/** Splits an error from its cause, which follows after a colon. @param {string} text */
const splitCause = (text) => text.split(/: (.+)/s);

/** Returns what stands in a text between the fixed parts of a template, or null if it is of another one. @param {string} text @param {string[]} fixed */
function valuesOf(text, [first, ...between]) {
  const last = between.pop();
  if (last === undefined) return text === first ? [] : null;
  if (!text.startsWith(first) || !text.endsWith(last)) return null;
  let rest = text.slice(first.length, text.length - last.length);
  const values = [];
  for (const part of between) {
    // Of two values that touch, the second is a clause that may be missing.
    const at = part ? rest.indexOf(part) : rest.search(/[,;] |$/);
    if (at < 0) return null;
    values.push(rest.slice(0, at));
    rest = rest.slice(at + part.length);
  }
  return [...values, rest];
}
