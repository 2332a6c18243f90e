// Finds the texts that the console's modules say, as their keys in chinese.js.

/** A comment, or a string in either kind of quotes. */
const SKIPPED = /\/\/.*|\/\*[^]*?\*\/|'(?:\\.|[^'\\\n])*'|"(?:\\.|[^"\\\n])*"/y;

/** @param {string} source of a module @returns {string[]} */
export function said(source) {
  const keys = [];
  /** Reads a template literal from behind its first backtick; returns its key and where it ends. */
  const template = (at) => {
    let [key, values] = ['', 0];
    while (source[at] !== '`') {
      if (at >= source.length) throw new Error(`a template literal does not end: ${key.slice(0, 40)}`);
      if (source[at] === '$' && source[at + 1] === '{') {
        key += `{${values}}`;
        values += 1;
        at = code(at + 2);
      } else {
        at += source[at] === '\\' ? 1 : 0;
        key += source[at];
        at += 1;
      }
    }
    return [key, at + 1];
  };
  /** Reads code up to the brace that closes it, or to the end. */
  const code = (at) => {
    for (let depth = 0; at < source.length; at += 1) {
      if (source[at] === '{') depth += 1;
      if (source[at] === '}' && depth === 0) return at + 1;
      if (source[at] === '}') depth -= 1;
      SKIPPED.lastIndex = at;
      if (SKIPPED.test(source)) {
        at = SKIPPED.lastIndex - 1;
      } else if (source[at] === '`') {
        const isSaid = source.slice(at - 3, at) === 'say';
        const [key, end] = template(at + 1);
        if (isSaid) keys.push(key);
        at = end - 1;
      }
    }
    return at;
  };
  code(0);
  return keys;
}
