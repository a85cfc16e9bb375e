/**
 * Lets a rollback pass without `--delete-data` after a later version has raised a retention. The mark remembers the
 * earlier values, and a declaration that returns to one of them keeps the raised limit. Pure.
 */

import { queueTopicNames } from '../../queues/client/names.ts';
import { isLower, queueRetentionsOf } from './changes.ts';
import type { MarkedPart } from './mark.ts';
import type { Consent, DeclaredPart, Observed } from './types.ts';

const REMEMBERED_MAX = 16;

interface Limit {
  /** A topic config, or a setting of a queue. */
  readonly name: string;
  readonly current: string;
  readonly wanted: string;
}

export function withRaisedLimits(
  declared: DeclaredPart,
  earlier: MarkedPart | undefined,
  observed: Observed,
  { deleteData }: Consent,
  notes: string[],
): DeclaredPart {
  if (!earlier) return declared;
  const { part, topic, queue } = declared;
  const history = new Set(earlier.raisedFrom);
  const kept: Record<string, string> = {};
  for (const { name, current, wanted } of limitsOf(declared, observed)) {
    if (isLower(current, wanted)) history.add(`${name}=${current}`);
    if (!isLower(wanted, current) || deleteData || !history.has(`${name}=${wanted}`)) continue;
    kept[name] = current;
    notes.push(
      `The ${part.kind} ${part.name} keeps ${name} at ${current}, to which a later version has raised it, until --delete-data.`,
    );
  }
  const settings = Object.entries(kept).map(([name, value]) => [name, value === '-1' ? null : Number(value)]);
  return {
    ...declared,
    part: history.size > 0 ? { ...part, raisedFrom: [...history].slice(-REMEMBERED_MAX) } : part,
    ...(topic && { topic: { ...topic, configs: { ...topic.configs, ...kept } } }),
    ...(queue && { queue: { ...queue, settings: { ...queue.settings, ...Object.fromEntries(settings) } } }),
  };
}

function limitsOf({ topic, queue }: DeclaredPart, { topics }: Observed): Limit[] {
  if (queue)
    return queueRetentionsOf(queue).flatMap(({ name, role, config, value }) => {
      const current = topics.get(queueTopicNames(queue.name)[role])?.configs?.get(config)?.value;
      return current === undefined ? [] : { name, current, wanted: String(value) };
    });
  if (!topic) return [];
  const names =
    topic.configs['cleanup.policy'] === 'compact'
      ? ['delete.retention.ms', 'min.compaction.lag.ms']
      : ['retention.ms', 'retention.bytes'];
  return names.flatMap((name) => {
    const { value: current, fallback = current } = topics.get(topic.name)?.configs?.get(name) ?? {};
    return current === undefined ? [] : { name, current, wanted: topic.configs[name] ?? fallback };
  });
}
