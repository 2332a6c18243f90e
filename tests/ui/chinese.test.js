// The server's sentences are Chinese on a Chinese page: the catalogs against the list of codes, and both in a browser.

import assert from 'node:assert/strict';
import {readFileSync} from 'node:fs';
import {test} from 'node:test';
import {access} from '../../ui/access/sentences.js';
import {admin} from '../../ui/chinese-admin.js';
import {api} from '../../ui/chinese-api.js';
import {broker} from '../../ui/chinese-broker.js';
import {doctor} from '../../ui/chinese-doctor.js';
import {translator} from '../../ui/sentences.js';
import {begin, change, client, complaints, end, open, outside, panel, press, stop, told, visit} from './kit.js';

/** Codes that only programs and the terminal see. */
const UNSHOWN = [/^(await|expect|idle|snapshot|seed)-/];

const catalogs = [access, admin, api, broker, doctor];
const chinese = Object.assign({}, ...catalogs);
/** The English templates by code; tests/it/error_codes.rs keeps the page up to date. */
const english = new Map([...readFileSync(new URL('../../docs/reference/error-codes.md', import.meta.url), 'utf8')
  .matchAll(/^\| `([a-z0-9-]+)` \| (.*) \|\r?$/gm)].map(([, code, template]) => [code, template]));

test('every code has one translation, and every translation a code', () => {
  assert.ok(english.size > 300, `only ${english.size} codes were found`);
  const translated = catalogs.flatMap(Object.keys);
  assert.deepEqual({
    missing: [...english.keys()].filter((code) => !Object.hasOwn(chinese, code) && !UNSHOWN.some((kind) => kind.test(code))),
    stale: translated.filter((code) => !english.has(code)),
    repeated: translated.filter((code, at) => translated.indexOf(code) !== at),
  }, {missing: [], stale: [], repeated: []});
});

test('every translation has the parameters of its code', () => {
  const parameters = (template) => [...new Set(template.match(/\{\w+\}/g))].sort().join();
  const differing = [...english].filter(([code, template]) => code in chinese && parameters(chinese[code]) !== parameters(template));
  assert.deepEqual(differing, []);
});

test('sentences within sentences are translated; values and unknown codes are not', () => {
  const translate = translator(chinese);
  const coded = (code, params = {}, detail = 'English') => ({code, params, detail});
  const pending = coded('pending-messages', {
    messages: coded('count-messages', {count: 6}), in_flight: coded('pending-in-flight', {count: 0}), retrying: null, delayed: null,
  });
  const atLine = (cause) => coded('error-at-line', {line: 1, cause});
  for (const [sentence, expected] of [
    [coded('unfinished-messages', {group: 'g', pending}), '消费者组“g”没有在线的消费者；待处理：6 条消息，0 条已投递给消费者'],
    [coded('queue-of-topic', {topic: '$& {queue_id} no-retry', queue_id: 1}), '主题“$& {queue_id} no-retry”的队列 1'],
    [atLine(coded('of-a-later-release')), '第 1 行：English'],
    [coded('constructor'), 'English'],
    [{detail: 'from a proxy'}, 'from a proxy'],
    [Array.from({length: 100_000}).reduce(atLine, pending), `${'第 1 行：'.repeat(17)}English`],
  ]) assert.equal(translate(sentence), expected);
});

test('the language that is chosen on the page counts for findings and refusals', async (t) => {
  t.after(end);
  await begin();
  await change('POST', 'messages', {topic: 'orders', body: 'one'});
  for (const topic of ['orders', 'parcels']) {
    const member = await client();
    t.after(member.close);
    await member.subscribe({billing: topic}, `${topic}@1`);
  }
  const page = await open();
  await page.getByText('the consumers in group "billing" have different subscriptions').waitFor();
  await press(page, '中文');
  await page.getByText('消费者组“billing”的订阅关系不一致：“orders@1”订阅 orders 和 “parcels@1”订阅 parcels').waitFor();
  await page.getByText('请让同组消费者订阅相同的主题').waitFor();
  for (const [hash, refusal] of [['#/groups/nobody', '消费者组“nobody”不存在'], ['#/messages?sql=(a>1', 'SQL92：表达式无效。括号未闭合：第 5 个字符，位于末尾']]) {
    await visit(page, hash);
    await page.getByText(refusal, {exact: true}).waitFor();
  }
  assert.equal((await told('groups/nobody')).detail, 'consumer group "nobody" does not exist');

  await visit(page, '#/lab');
  const order = async (fault, refusal) => {
    await panel(page, 'faults').locator('textarea').fill(fault);
    await press(page, '注入故障');
    await panel(page, 'faults').getByRole('alert').getByText(refusal).waitFor();
  };
  await order('{', '不是有效的 JSON');
  await order('{"name": "f", "then": {"cod": 1}}', '`then` 中有未知字段 `cod`；是否想输入 `code`？');
  await order('{"name": "f", "then": {"code": "SYSTEM_BUZY"}}', '未知的响应码“SYSTEM_BUZY”；是否想输入“SYSTEM_BUSY”？');

  const cluster = await open({origin: await outside(t), language: 'zh-CN', hash: '#/topics/ordes'});
  await cluster.getByText('主题“ordes”不存在；是否想输入“orders”？').waitFor();
  await press(cluster, 'English');
  await cluster.getByText('topic "ordes" does not exist; did you mean "orders"?').waitFor();
  assert.deepEqual(complaints, []);
  await stop();
  await order('{}', '服务没有响应');
});
