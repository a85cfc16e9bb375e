/** Describes a plan for a terminal or a log. */

import { optionsOf } from '../../client/admin/roles.ts';
import { printable } from '../../platform/text/printable.ts';
import { MARKS_TOPIC, type MarkedGrant } from './mark.ts';
import type { Change, Findings, Step } from './types.ts';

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
    case 'alter':
    case 'configure':
      return [`~ configure ${part}`, ...step.changes.map(changeLine)];
    case 'grow':
      return [`~ add partitions to ${step.topic}: ${step.from} -> ${step.to}`];
    case 'schedule':
      return [
        `~ set ${part} of ${step.part.queue}: ${step.schedule.options.cron ?? `every ${step.schedule.options.everyMs} ms`}`,
      ];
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
        `- delete ${part}`,
        ...(step.group ? [`    group ${step.group}`] : []),
        ...step.topics.map(({ name }) => `    topic ${name}`),
      ];
    case 'record':
      return ['~ record the parts of the application'];
  }
}

/** Returns the steps and the notes. The problems are in the message of the error `BLOCKED`. */
export const planLines = ({ steps, notes }: Findings): string[] =>
  [...steps.flatMap(stepLines), ...notes].map((line) => printable(line));
