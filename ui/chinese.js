// The console's own texts in Chinese. The keys are the English texts passed to `say`; a test finds missing ones.

import {frame} from './chinese-frame.js';
import {lessons} from './chinese-lessons.js';
import {messages} from './chinese-messages.js';
import {topics} from './chinese-topics.js';

/** @type {Record<string, string>} */
export const chinese = {...frame, ...lessons, ...messages, ...topics};
