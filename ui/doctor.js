// The doctor's findings, each with links to its objects and to its fix. Shows nothing without findings; notes stay folded.

import {useContext} from 'preact/hooks';
import * as api from './api.js';
import {LiveContext, useFresh} from './live.js';
import {Badge, Folded, html, Problem, report, useAction} from './parts.js';
import {to} from './route.js';
import {seesCluster} from './session.js';
import {NewRows, useSteady} from './steady.js';
import {say, sayCoded} from './words.js';

/** @import {Finding} from './api-types.js' */
/** @typedef {Finding & {key: string}} Row */
/** @typedef {Record<string, any>} Evidence */
/** @typedef {[label: string, href: string]} Link */

/** Findings that are shown unfolded. */
const SHOWN = 5;

/** @param {Evidence} evidence @param {Record<string, string>} [values] */
const resetDialog = ({group, topic}, values) => to('groups', group, {open: 'reset', topic, ...values});

/** @param {Evidence} evidence @returns {Link[]} */
const resetOffsets = (evidence) => [[say`Reset offsets`, resetDialog(evidence)]];

/** @param {Evidence} evidence @returns {Link[]} */
function unblock(evidence) {
  const [{queue_id, at, client, message}] = evidence.queues;
  return [
    message && [say`View the message`, to('messages', message)],
    client && [say`Inspect the consumer`, to('groups', evidence.group, {open: 'client', client})],
    [say`Skip the message`, resetDialog(evidence, {queue: `${queue_id}`, offset: `${at + 1}`})],
  ].filter(Boolean);
}

/** @param {Evidence} evidence @returns {Link[]} */
const halfMessages = ({topic}) => [[say`Commit or roll back`, to('waiting', '', {topic})]];

/** @returns {Link[]} */
const connectedClients = () => [[say`View clients`, to('clients')]];

/** The links that help to fix each kind of finding. Other kinds need a change in the client. @type {Record<string, (evidence: Evidence) => Link[]>} */
const FIXES = {
  'access-denied': ({user}) => [[say`View policies`, to('access', user)]],
  'client-id-shared': connectedClients,
  'client-clock-ahead': connectedClients,
  'ordered-queue-blocked': unblock,
  'consumer-stands-still': unblock,
  'lite-topic-blocked': (evidence) => [[say`View the message`, to('messages', evidence.message)],
    [say`Skip the message`, resetDialog(evidence, {lite: evidence.lite_topic, offset: `${evidence.at + 1}`})]],
  'offset-outside-queue': resetOffsets,
  'stale-consumer-offset': (evidence) => (evidence.broadcasting ? [] : resetOffsets(evidence)),
  'messages-before-group': resetOffsets,
  'unfinished-messages': resetOffsets,
  'retries-fail': ({message}) => [[say`View the message`, to('messages', message)]],
  'dead-letters': ({group}) => [[say`Review and resend`, to('letters', group)]],
  'transaction-without-producer': halfMessages,
  'transaction-check-unanswered': halfMessages,
  'empty-topic': ({topic}) => [[say`Send a message`, to('topics', topic, {open: 'send'})]],
  'idle-consumers': ({topic, consumers}) => [[say`Add queues`, to('topics', topic, {open: 'settings', queues: `${consumers}`})]],
  'topic-needs-type': ({topic, type}) => [[say`Set the topic type`, to('topics', topic, {open: 'settings', type})]],
};

/** Returns the consumer groups and the topics that a finding is about. @param {Finding} finding @returns {{groups: string[], topics: string[]}} */
function objectsOf({id, evidence}) {
  const {group, groups = [], topic, near} = /** @type {Evidence} */ (evidence);
  // The group of a transaction is a producer group, which has no page.
  const isConsumer = group && !id.startsWith('transaction-');
  return {groups: isConsumer ? [group] : groups, topics: [topic, id === 'misspelt-topic' && near].filter(Boolean)};
}

/** @param {Finding[]} findings @returns {Row[]} */
function withKeys(findings) {
  /** @type {Map<string, number>} */
  const seen = new Map();
  return findings.map((finding) => {
    const key = `${finding.id} ${finding.subject}`;
    seen.set(key, (seen.get(key) ?? 0) + 1);
    return {...finding, key: `${seen.get(key)} ${key}`};
  });
}

/** @param {{topic?: string, group?: string}} props with one of these, only the findings about that object */
export function Doctor({topic, group}) {
  const mayAsk = seesCluster(useContext(LiveContext).overview);
  const {value, again} = useFresh(async () => (mayAsk ? api.doctor() : null), mayAsk, '', 'findings');
  const isWanted = (/** @type {Finding} */ finding) =>
    (!topic || objectsOf(finding).topics.includes(topic)) && (!group || objectsOf(finding).groups.includes(group));
  const steady = useSteady(withKeys((value?.findings ?? []).filter(isWanted)), (row) => row.key);
  if (steady.rows.length === 0) return null;
  const notes = steady.rows.filter(({severity}) => severity === 'note');
  const problems = steady.rows.filter(({severity}) => severity !== 'note');
  const table = (/** @type {Row[]} */ rows) => html`<table class="cards">
    <thead class="offscreen"><tr><th scope="col">${say`Severity`}</th><th scope="col">${say`Finding`}</th></tr></thead>
    <tbody>${rows.map((row) => html`<${FindingRow} key=${row.key} finding=${row} isGone=${steady.isGone(row)} topic=${topic} group=${group} onFixed=${again} />`)}</tbody></table>`;
  const held = html`<${NewRows} count=${steady.added} onClick=${steady.release} />`;
  const folded = notes.length > 0 && html`<${Folded} label=${notes.length === 1 ? say`Doctor: 1 note` : say`Doctor: ${notes.length} notes`}>${table(notes)}<//>`;
  if (problems.length === 0) return html`<div class="notes" ...${steady.props}>${folded}${held}</div>`;
  return html`<section class="panel found" aria-labelledby="doctor" ...${steady.props}>
    <h2 id="doctor">${say`Problems`}</h2>${held}
    ${table(problems.slice(0, SHOWN))}
    ${problems.length > SHOWN && html`<${Folded} label=${say`Show ${problems.length - SHOWN} more`}>${table(problems.slice(SHOWN))}<//>`}
    ${folded}
  </section>`;
}

/** A sentence with commands between backticks. @param {string} text */
const withCode = (text) => text.split('`').map((part, at) => (at % 2 ? html`<code>${part}</code>` : part));

/** @param {{finding: Finding, isGone: boolean, topic?: string, group?: string, onFixed: () => void}} props `topic` or `group` is that of the page */
function FindingRow({finding, isGone, topic, group, onFixed}) {
  const [tone, severity] = {error: ['bad', say`error`], warning: ['warn', say`warning`], note: ['', say`note`]}[finding.severity];
  const {groups, topics} = objectsOf(finding);
  const fixes = FIXES[finding.id]?.(/** @type {Evidence} */ (finding.evidence)) ?? [];
  const isAboutBrokers = ['subject-broker', 'subject-raft-group'].includes(finding.subject_text.code);
  return html`<tr class=${isGone ? 'gone' : undefined}>
    <td class="what"><${Badge} tone=${isGone ? '' : tone}>${isGone ? say`resolved` : severity}<//></td>
    <td class="finding"><span class="sentence">${sayCoded(finding)}</span><span class="under sentence">${withCode(sayCoded(finding.remedy_text))}</span>
      <div class="finding-links">${fixes.map(([label, href]) => html`<a class="plain" href=${href}>${label}</a>`)}
        <${ReplicationFix} finding=${finding} isGone=${isGone} onFixed=${onFixed} />
        ${isAboutBrokers && html`<a href=${to('lab')}>${say`View brokers`}</a>`}
        ${groups.filter((name) => name !== group).slice(0, 3).map((name) => html`<a href=${to('groups', name)}>${say`Group ${name}`}</a>`)}
        ${topics.filter((name) => name !== topic).map((name) => html`<a href=${to('topics', name)}>${say`Topic ${name}`}</a>`)}</div></td></tr>`;
}

/**
 * Carries out a remedy that is a `replication` command: resumes replication, or starts a stopped broker.
 * @param {{finding: Finding, isGone: boolean, onFixed: () => void}} props
 */
function ReplicationFix({finding: {remedy_text: {code, params: {name}}}, isGone, onFixed}) {
  const {busy, problem, run} = useAction();
  const button = (/** @type {string} */ label, /** @type {object} */ request, /** @type {string} */ done) => html`<button type="button" class="plain"
    disabled=${busy || isGone} onClick=${() => run(async () => {
      await api.steer(request);
      report(done);
      onFixed();
    })}>${label}</button><${Problem} problem=${problem} />`;
  if (code === 'remedy-resume-replication') return button(say`Resume replication`, {paused: false, lag_ms: 0}, say`Resumed replication.`);
  const label = name === 'master' ? say`Start the master` : name === 'slave' ? say`Start the slave` : say`Start "${name}"`;
  return code === 'remedy-start-broker' ? button(label, {start: name}, say`Started broker "${name}".`) : null;
}
