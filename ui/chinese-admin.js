// The codes of the admin interface, in Chinese.

/** @type {Record<string, string>} */
export const admin = {};
