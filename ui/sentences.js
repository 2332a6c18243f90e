// Translates the server's sentences by their codes; docs/reference/error-codes.md lists them.

/** @typedef {{code: string, params: Record<string, any>, detail: string}} Sentence */

/** A sentence that is nested deeper stays English, so that no response can exhaust the stack. */
const DEPTH_MAX = 16;

/**
 * Returns a function that translates a sentence, or returns its English text if the catalog lacks its code.
 * @param {Record<string, string>} catalog templates by code; `{name}` stands for a parameter, which may be a sentence itself
 */
export function translator(catalog) {
  /** @param {Sentence} sentence @returns {string} */
  const translate = ({code, params, detail}, depth = 0) => {
    if (depth > DEPTH_MAX || !Object.hasOwn(catalog, code)) return detail;
    return catalog[code].replace(/\{(\w+)\}/g, (_, name) => {
      const value = params[name] ?? '';
      return typeof value === 'object' ? translate(value, depth + 1) : String(value);
    });
  };
  return (/** @type {Sentence} */ sentence) => translate(sentence);
}
