/** Describes a plan for a terminal or a log. */

import { optionsOf } from '../../client/admin/roles.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { MARKS_TOPIC, type MarkedGrant } from './mark.ts';
import type { Change, Count, Findings, Step } from './types.ts';

const changeLine = ({ name, from, to, isReset }: Change): string =>
  `    ${name}: ${from || 'none'} -> ${to || 'none'}${isReset ? ' (default)' : ''}`;

function grantText(grant: MarkedGrant): string {
  const { principal, role, name, keys } = grant;
  if (name === MARKS_TOPIC)
    return `${principal} its record in ${name}, and the consumer groups ${keys?.[0]}.*`;
  return [principal, role, name, ...optionsOf(grant).map(([option, value]) => `--${option} ${value}`)].join(
    ' ',
  );
}

/** The first line starts with `+`, `~` or `-`, and a verb. */
export function stepLines(step: Step): string[] {
  const part = 'part' in step ? `${step.part.kind} ${step.part.name}` : '';
  switch (step.type) {
    case 'adopt':
    case 'create':
      return [`+ ${step.type} ${part}`];
    case 'copy':
      return [`~ fill the new destination of ${part}`];
    case 'alter':
    case 'configure':
      return [`~ configure ${part}`, ...step.changes.map(changeLine)];
    case 'grow':
      return [`~ add partitions to ${step.topic}: ${step.from} -> ${step.to}`];
    case 'schedule':
      return [
        `~ set ${part} of ${step.part.queue}: ${step.schedule.options.cron ?? `every ${step.schedule.options.everyMs} ms`}`,
      ];
    case 'revise':
      return [`~ record the revision of ${part}: ${step.from ?? 'none'} -> ${step.to}`];
    case 'unschedule':
      return [`- remove ${part} of ${step.part.queue}`];
    case 'grant':
    case 'revoke':
      return [
        step.type === 'grant' ? '+ grant roles' : '- revoke roles',
        ...step.grants.map((grant) => `    ${grantText(grant)}`),
      ];
    case 'dropSlot':
      return [`- drop the replication slot and the publication odradek_${step.part.source}`];
    case 'delete':
      return [
        `- delete ${step.isMoved ? 'the former group of ' : ''}${part}`,
        ...(step.group ? [`    group ${step.group}`] : []),
        ...step.topics.map(({ name }) => `    topic ${name}`),
      ];
    case 'record':
      return ['~ record the parts of the application'];
  }
}

function countLine(step: Step, { of, count, isExact }: Count): string {
  const amount =
    count === null
      ? 'an unknown number of'
      : `${isExact || count === 0 ? '' : 'up to '}${count.toLocaleString('en')}`;
  return `    ${step.type === 'copy' ? 'copies' : 'deletes'} ${amount} ${of}`;
}

const countLines = (step: Step): string[] =>
  ('part' in step ? (step.counts ?? []) : []).map((count) => countLine(step, count));

/** Counts the steps by their sign, and the problems. */
export function planSummary({ steps, problems }: Findings): string {
  const [added, changed, removed] = ['+', '~', '-'].map(
    (sign) => steps.filter((step) => stepLines(step)[0].startsWith(sign)).length,
  );
  return `Plan: ${added} to add, ${changed} to change, ${removed} to remove, ${problems.length} rejected.`;
}

/** Returns the steps and the notes. The problems are in the message of the error `BLOCKED`. */
export const planLines = ({ steps, notes }: Findings): string[] =>
  [...steps.flatMap((step) => [...stepLines(step), ...countLines(step)]), ...notes].map((line) =>
    printable(line),
  );
