// Dialogs that a link can open, so that a finding leads straight to its fix: `#/groups/billing?open=reset&topic=orders`.

import {useState} from 'preact/hooks';
import {shownHash} from './route.js';

/** @typedef {Record<string, string> & {open?: string}} OpenDialog `open` names the dialog; the other fields are its initial values */

/**
 * Tracks the open dialog of a page.
 * @param {string[]} linkable the dialogs that the URL may open
 * @returns {{dialog: OpenDialog, open: (name: string, values?: Record<string, string>) => void, close: () => void}}
 */
export function useDialog(linkable) {
  const [clicked, setClicked] = useState(/** @type {OpenDialog | null} */ (null));
  const hash = shownHash();
  const [path, query] = hash.split('?');
  const linked = Object.fromEntries(new URLSearchParams(query));
  const isLinked = linkable.includes(linked.open);
  const close = () => {
    setClicked(null);
    // A dialog also closes when the user leaves the page.
    if (isLinked && location.hash === hash) location.replace(path);
  };
  return {dialog: clicked ?? (isLinked ? linked : {}), open: (name, values) => setClicked({...values, open: name}), close};
}
