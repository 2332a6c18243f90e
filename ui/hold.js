// Keeps a block that grows or shrinks with live data from moving what the pointer is on.

import {useEffect, useRef} from 'preact/hooks';
import {html} from './parts.js';

/** Keeps its height while the pointer is on a table or button below it. @param {{children?: any}} props */
export function Hold({children}) {
  const box = useRef(/** @type {HTMLDivElement | null} */ (null));
  useEffect(() => {
    const block = /** @type {HTMLDivElement} */ (box.current);
    const follow = (/** @type {PointerEvent} */ event) => {
      const target = event.type === 'pointerover' && event.pointerType !== 'touch' && /** @type {Element} */ (event.target).closest('main :is(table, button)');
      const {bottom, height} = block.getBoundingClientRect();
      const isHeld = !!target && !target.closest('dialog') && target.getBoundingClientRect().top >= bottom;
      block.style.height = isHeld ? `${height}px` : '';
      block.classList.toggle('held', isHeld);
    };
    document.addEventListener('pointerover', follow);
    document.documentElement.addEventListener('pointerleave', follow);
    return () => {
      document.removeEventListener('pointerover', follow);
      document.documentElement.removeEventListener('pointerleave', follow);
    };
  }, []);
  return html`<div class="hold" ref=${box}>${children}</div>`;
}
