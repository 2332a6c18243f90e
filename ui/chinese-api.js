// The codes of the HTTP API, in Chinese.

/** @type {Record<string, string>} */
export const api = {};
