// Paging through any number of messages: a few pages are held, and of those that were passed only their cursors.

import {useEffect, useLayoutEffect, useRef} from 'preact/hooks';

/** @import {Message} from './api-types.js' */
/** @typedef {{from: string, messages: Message[], next?: string | null}} Page `from` is its cursor, empty for the first */
/** @typedef {{page: Page, earlier: Passed} | null} Passed */
/** @typedef {{pages: Page[], passed: Passed, isBack?: boolean}} Trail `isBack`: the last step was towards the first page */

/** A page is let go when the others have so many messages. */
const HELD = 150;
/** How near an end of the list must be for the next page to come. */
const AHEAD = '600px';

const areEnough = (/** @type {Page[]} */ pages) => pages.reduce((sum, {messages}) => sum + messages.length, 0) >= HELD;

/** Adds the page behind the last one. @param {Trail} trail @param {Page} next @returns {Trail} */
export function forward({pages, passed}, next) {
  pages = [...pages.filter(({messages}) => messages.length > 0), next];
  for (; areEnough(pages.slice(1)); pages = pages.slice(1)) {
    // The first page cannot be read again: by then it may have newer messages.
    passed = {page: pages[0].from ? {...pages[0], messages: []} : pages[0], earlier: passed};
  }
  return {pages, passed};
}

/** Brings back the page that was passed last. @param {Trail} trail @param {(from: string) => Promise<Page>} read @returns {Promise<Trail>} */
export async function backward({pages, passed}, read) {
  if (!passed) return {pages, passed};
  pages = [passed.page.from ? await read(passed.page.from) : passed.page, ...pages];
  while (areEnough(pages.slice(0, -1))) pages.pop();
  return {pages, passed: passed.earlier, isBack: true};
}

/**
 * Presses the buttons `.earlier` and `.later` in a box as one scrolls near them. `pin`, called just before the trail changes, keeps the
 * rows where they are on the screen.
 * @param {Trail | null} trail
 */
export function useScrolling(trail) {
  const box = useRef(/** @type {HTMLDivElement | null} */ (null));
  const pinned = useRef(/** @type {{row: Element, top: number}[]} */ ([]));
  const pin = () => {
    const ends = box.current?.querySelectorAll('.listed > tbody > :is(:first-child, :last-child)') ?? [];
    pinned.current = [...ends].map((row) => ({row, top: row.getBoundingClientRect().top}));
  };
  useLayoutEffect(() => {
    const kept = pinned.current.splice(0).find(({row}) => row.isConnected);
    if (kept) scrollBy(0, kept.row.getBoundingClientRect().top - kept.top);
  }, [trail]);
  useEffect(() => {
    if (!trail) return undefined;
    let hasMoved = false;
    const watch = new IntersectionObserver((all) => {
      for (const {target, isIntersecting, boundingClientRect} of all) {
        const isBack = target.matches('.earlier');
        // A tall window may be near both ends, and must not go to and fro. Whoever jumps to the top wants the search form.
        const isMeant = (hasMoved || isBack === !!trail.isBack) && !(isBack && boundingClientRect.top > 0);
        if (isIntersecting && isMeant) /** @type {HTMLElement} */ (target).click();
      }
      hasMoved = true;
    }, {rootMargin: AHEAD});
    box.current?.querySelectorAll('.earlier, .later').forEach((button) => watch.observe(button));
    return () => watch.disconnect();
  }, [trail]);
  return {box, pin};
}
