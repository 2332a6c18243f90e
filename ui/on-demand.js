// Loads the code of a page or a panel when it is first shown, so that the console starts without it.

import {useFresh} from './live.js';
import {html, Nothing} from './parts.js';
import {say} from './words.js';

/**
 * Returns a component that stands for the one that `load` returns.
 * @template Props @param {() => Promise<(props: Props) => any>} load @returns {(props: Props) => any}
 */
export function onDemand(load) {
  /** @type {((props: Props) => any) | undefined} */
  let loaded;
  return (props) => {
    const {error} = useFresh(async () => Boolean(loaded ??= await load()), null);
    return loaded ? html`<${loaded} ...${props} />` : html`<${Nothing} error=${error && say`The server is not responding`} />`;
  };
}
