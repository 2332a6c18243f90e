// The dialog that resets a consumer group's offsets, with a preview of what would be redelivered or skipped.

import {useEffect, useState} from 'preact/hooks';
import * as api from './api.js';
import {count, queueName} from './format.js';
import {Dialog, html, Problem, typed, useAction} from './parts.js';
import {say} from './words.js';

/** @import {GroupDetail, MovedOffset, ResetOffsetsRequest} from './api-types.js' */

/**
 * @param {{group: GroupDetail, proposed: Record<string, string>, onClose: () => void, onReset: (undo: ResetOffsetsRequest) => void}} props
 *   `proposed` may have a `topic`, `queue` or `lite` topic, and `offset` from a link
 */
export function ResetOffsets({group, proposed, onClose, onReset}) {
  const [topic, setTopic] = useState(proposed.topic ?? (group.topics.find(({kind}) => kind !== 'retry') ?? group.topics[0])?.topic ?? '');
  const [queue, setQueue] = useState(proposed.queue ?? '');
  const [lite, setLite] = useState(proposed.lite ?? '');
  const [target, setTarget] = useState(proposed.offset ? 'offset' : 'begin');
  const [time, setTime] = useState('');
  const [offset, setOffset] = useState(proposed.offset ?? '');
  const [preview, setPreview] = useState(/** @type {{of: string, queues?: MovedOffset[], problem?: string} | null} */ (null));
  const {busy, problem, run} = useAction();
  const queues = group.queues.filter((one) => one.topic === topic);
  const isLite = group.lite?.topic === topic;
  const place = {topic, lite_topic: isLite ? lite.trim() : undefined};
  const to = target === 'time' ? new Date(time).toJSON() ?? '' : target === 'offset' ? offset : target;
  const selected = queues.filter((one) => queue === '' || one.queue_id === Number(queue));
  const request = target === 'offset' ? {...place, offsets: Object.fromEntries((isLite ? ['0'] : selected.map(queueName)).map((name) => [name, Number(offset)]))}
    : {...place, to, queue_id: queue === '' ? undefined : Number(queue)};
  const choices = JSON.stringify([place, queue, to]);
  useEffect(() => {
    let isCurrent = true;
    if (to && place.lite_topic !== '') {
      api.moveOffsets(group.name, {...request, dry_run: true})
        .then((moved) => ({queues: moved.queues}), (cause) => ({problem: cause.message}))
        .then((result) => { if (isCurrent) setPreview({...result, of: choices}); });
    }
    return () => { isCurrent = false; };
  }, [choices]);
  const current = preview?.of === choices ? preview : null;
  /** A group starts at the min offset of a queue that it has not read. @param {MovedOffset} moved */
  const before = (moved) => moved.before ?? queues.find((one) => queueName(one) === queueName(moved))?.min_offset ?? 0;
  const reset = () => run(async () => {
    const moved = await api.moveOffsets(group.name, request);
    onReset({...place, offsets: Object.fromEntries(moved.queues.map((one) => [queueName(one), before(one)]))});
    onClose();
  });
  const total = (/** @type {number} */ sign) => (current?.queues ?? []).reduce((sum, one) => sum + Math.max(0, sign * (one.after - before(one))), 0);
  const [redelivered, skipped] = [total(-1), total(1)];
  const effects = [
    redelivered === 1 ? say`1 message will be redelivered.` : redelivered > 0 && say`${count(redelivered)} messages will be redelivered.`,
    skipped === 1 ? say`1 message will be skipped.` : skipped > 0 && say`${count(skipped)} messages will be skipped.`,
  ].filter(Boolean).join(' ') || say`The offsets will not change.`;
  const radio = (/** @type {string} */ value, /** @type {string} */ label) => html`<label class="toggle"><input type="radio" name="target"
    checked=${target === value} onChange=${() => setTarget(value)} /> <span>${label}</span></label>`;
  return html`<${Dialog} title=${say`Reset offsets`} onClose=${onClose}><div class="fields">
    <p>${say`Choose where consumer group "${group.name}" resumes.`}</p>
    <label>${say`Topic`}<select value=${topic} onChange=${(/** @type {Event} */ event) => { setTopic(typed(event)); setQueue(''); }}>
      ${[...new Set([...group.topics.map((one) => one.topic), topic])].map((name) => html`<option key=${name} value=${name}>${name}</option>`)}</select></label>
    ${isLite ? html`<label>${say`Lite topic`}<input autocomplete="off" spellcheck=${false} value=${lite}
      onInput=${(/** @type {InputEvent} */ event) => setLite(typed(event))} /></label>` : html`<label>${say`Queue`}<select value=${queue} onChange=${(/** @type {Event} */ event) => setQueue(typed(event))}><option value="">${say`All queues`}</option>
      ${[...new Set(queues.map((one) => one.queue_id))].map((id) => html`<option key=${id} value=${id}>${id}</option>`)}</select></label>`}
    <fieldset class="targets"><legend>${say`Reset to`}</legend>
      ${radio('begin', say`Earliest`)} ${radio('end', say`Latest`)} ${radio('time', say`Timestamp`)} ${radio('offset', say`Offset`)}</fieldset>
    ${target === 'offset' && html`<label>${say`Offset of the next message to consume`}<input type="number" min="0" value=${offset}
      onInput=${(/** @type {InputEvent} */ event) => setOffset(typed(event))} /></label>`}
    ${target === 'time' && html`<label>${say`Skip messages stored before`}<input type="datetime-local" step="1" value=${time}
      onInput=${(/** @type {InputEvent} */ event) => setTime(typed(event))} /></label>`}
    <p role="status" class="effects">${current?.queues && effects}</p>
    <${Problem} problem=${problem || (current?.problem ?? '')} />
    <p class="choices"><button type="button" class=${`plain ${skipped > 0 ? 'danger' : 'main-choice'}`} disabled=${busy || !current?.queues} onClick=${reset}>${say`Reset offsets`}</button>
      <button type="button" class="plain" onClick=${onClose}>${say`Cancel`}</button></p></div><//>`;
}
