// Errors for an executable that is missing or is not rmq-lite.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { RmqLite } from 'rmq-lite';

const directory = mkdtempSync(join(tmpdir(), 'executable-'));
after(() => rmSync(directory, { recursive: true }));
writeFileSync(join(directory, 'text'), '');

for (const name of ['missing', '.', 'text', 'text/below']) {
  test(`the error for the unusable executable "${name}" names the variable`, async () => {
    process.env.RMQ_LITE_BIN = join(directory, name);
    await assert.rejects(RmqLite.start('--slave'), /\(from RMQ_LITE_BIN\): .+; set the variable/);
  });
}

for (const line of ['hello', '{}', 'null', '{"env": 1}']) {
  test(`a program that prints ${line} is reported and killed`, { skip: process.platform === 'win32' }, async () => {
    const program = join(directory, 'other');
    writeFileSync(program, `#!/bin/sh\necho $$ > "$0.pid"\necho '${line}'\nexec tail -f /dev/null\n`, { mode: 0o755 });
    process.env.RMQ_LITE_BIN = program;
    await assert.rejects(RmqLite.start('--slave'), /\(from RMQ_LITE_BIN\) printed .+ instead of/);
    assert.throws(() => process.kill(Number(readFileSync(`${program}.pid`, 'utf8')), 0), { code: 'ESRCH' });
  });
}

test('without the variable, the error says how to provide the executable', async t => {
  const { PATH } = process.env;
  t.after(() => Object.assign(process.env, { PATH }));
  Object.assign(process.env, { RMQ_LITE_BIN: '', PATH: directory });
  await assert.rejects(RmqLite.start('--slave'), /^Error: cannot run rmq-lite: add rmq-lite to your PATH, or/);
});
