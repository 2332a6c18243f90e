// Finds the sentences that the server's code writes, as their keys in chinese-server.js.

/** A comment, a raw string, a character, a string, or a parenthesis with the name before it. */
const TOKEN = /\/\/.*|\br(#+)"[^]*?"\1|'(?:\\.|[^\\'])'|"((?:\\[^]|[^\\"])*)"|((?:self\.)?[\w:!]*)\(|\)/g;
/** Calls whose texts go to the log or to a programmer. */
const UNSEEN = /^(tracing::\w+!|expect|panic!|unreachable!|\w*assert\w*!|allow|spawn\w*)$/;

/** Returns the strings of Rust code without those of its tests, with `{0}`, `{1}` … where `format!` puts values in. @param {string} source */
export function written(source) {
  const [calls, texts] = [[], []];
  for (const [token, , text, call] of source.split(/^#\[cfg\(test\)\]\nmod \w+ \{/m)[0].matchAll(TOKEN)) {
    if (call !== undefined) calls.push(call);
    if (token === ')') calls.pop();
    if (text === undefined || calls.some((name) => UNSEEN.test(name))) continue;
    let values = 0;
    texts.push(text.replace(/\\\n\s*/g, '').replace(/\\(.)/g, (_, letter) => (letter === 'n' ? '\n' : letter))
      .replace(/\{\{|\}\}|\{[\w:?.#]*\}/g, (part) => (part[0] === part[1] ? part[0] : `{${values++}}`)));
  }
  return texts;
}

/** Says whether a string is for people: it has a word beside a blank. @param {string} text */
export const isProse = (text) => /[a-z]{2}[,:;]? | [a-z]{2}/.test(text);
