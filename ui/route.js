// Which page is shown stands behind the # of the address, so that every one has a link.

import {useLayoutEffect, useState} from 'preact/hooks';

/** @typedef {{page: string, name: string, query: URLSearchParams}} Route */

/** @param {string} hash @returns {Route} */
function parse(hash) {
  const [path, query = ''] = hash.replace(/^#\/?/, '').split('?');
  const [page, ...name] = path.split('/');
  try {
    return {page, name: decodeURIComponent(name.join('/')), query: new URLSearchParams(query)};
  } catch {
    return {page: '', name: '', query: new URLSearchParams()};
  }
}

/** Returns the link to a page. @param {string} page @param {string} [name] what it is about @param {Record<string, string>} [query] */
export function to(page, name = '', query = {}) {
  const wanted = new URLSearchParams(Object.entries(query).filter(([, value]) => value)).toString();
  return `#/${page}${name && `/${encodeURIComponent(name)}`}${wanted && `?${wanted}`}`;
}

/** Returns the route of the URL as it is now. */
export const currentRoute = () => parse(location.hash);

let shown = location.hash;

/** Returns the URL's hash as of the last navigation that was handled. `location.hash` changes earlier, and a live update may render in between. */
export const shownHash = () => shown;

/** Only the root component uses this: a second listener would close the dialog that the new URL has just opened. @returns {Route} */
export function useRoute() {
  const [route, setRoute] = useState(currentRoute);
  useLayoutEffect(() => {
    const change = () => {
      shown = location.hash;
      setRoute(currentRoute());
      // A dialog belongs to the page on which it was opened.
      document.querySelector('dialog')?.close();
    };
    addEventListener('hashchange', change);
    return () => removeEventListener('hashchange', change);
  }, []);
  return route;
}
