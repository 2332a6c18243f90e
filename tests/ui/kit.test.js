// The helpers that the other tests rely on.

import assert from 'node:assert/strict';
import {test} from 'node:test';
import {morningZone, until} from './kit.js';

test('until lets events in between attempts that do no I/O', async () => {
  const seen = [];
  let hasHappened = false;
  setImmediate(() => { hasHappened = true; });
  await until('the event has happened', () => seen.push(hasHappened) === 2);
  assert.deepEqual(seen, [false, true]);
});

test('tests run in the morning, whatever the hour in UTC', () => {
  for (let hour = 0; hour < 24; hour++) {
    const date = new Date(Date.UTC(2026, 11, 31, hour, 59));
    assert.equal(date.toLocaleTimeString('en-GB', {timeZone: morningZone(date)}), '06:59:00');
  }
  assert.ok([6, 7].includes(new Date().getHours()));
});
