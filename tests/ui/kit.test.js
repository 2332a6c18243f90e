// The helpers that the other tests rely on.

import assert from 'node:assert/strict';
import {test} from 'node:test';
import {until} from './kit.js';

test('until lets events in between attempts that do no I/O', async () => {
  const seen = [];
  let hasHappened = false;
  setImmediate(() => { hasHappened = true; });
  await until('the event has happened', () => seen.push(hasHappened) === 2);
  assert.deepEqual(seen, [false, true]);
});
