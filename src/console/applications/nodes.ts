/** Turns the parts of an application into the nodes of its graph. Pure. */

import { idOf, type MarkedPart } from '../../app/apply/mark.ts';
import { queuePath } from '../queues/names.ts';
import { linkTo } from '../route.ts';
import { counted } from '../text/format.ts';
import type { GraphNode } from './layout.ts';
import { type Finding, findingsOf, type Observed } from './status.ts';

export interface PartNode extends GraphNode {
  readonly kind: string;
  readonly name: string;
  readonly endUsers?: MarkedPart['endUsers'];
  readonly link?: string;
  /** Worst first. */
  readonly findings: readonly Finding[];
}

export function nodesOf(parts: readonly MarkedPart[], observed: Observed): PartNode[] {
  // A source shows in its tables and its outbox. Tables come first, so that they do not separate schedules from their queues.
  const nodes = parts
    .filter(({ kind }) => kind !== 'source')
    .sort((a, b) => Number(b.kind === 'table') - Number(a.kind === 'table'))
    .map((part): PartNode => {
      const rejecting = parts.filter(
        ({ deadLetterTopic }) => part.kind === 'topic' && deadLetterTopic === part.name,
      );
      return {
        id: idOf(part),
        inputs: [...part.inputs, ...rejecting.map(idOf)],
        kind: part.kind === 'external' ? 'external topic' : part.kind,
        name: part.name,
        endUsers: part.endUsers,
        link: linkOf(part),
        findings: findingsOf(part, parts, observed),
      };
    });
  const inputs = nodes.filter(({ endUsers }) => endUsers).map(({ id }) => id);
  if (inputs.length === 0) return nodes;
  const label = `may read ${counted(inputs.length, 'part')}`;
  return [
    ...nodes,
    { id: 'pages', kind: 'end users', name: 'Pages', inputs, findings: [{ level: 'unknown', label }] },
  ];
}

function linkOf({ kind, name, topic = name, group = name, queue = name, source }: MarkedPart): string {
  if (kind === 'queue' || kind === 'worker') return linkTo(queuePath(name));
  if (kind === 'schedule') return linkTo(queuePath(queue, 'schedules'));
  if (kind === 'outbox') return linkTo(['connectors'], { q: source });
  return linkTo(kind === 'sink' ? ['groups', group] : ['topics', topic]);
}
