/** The pauses of whole topics and of the whole consumer, which also apply to partitions that are assigned later. */

import { ClientError } from '../errors.ts';
import { stringifyExact } from '../exact-json.ts';
import type { TopicPartition } from '../topic-partition.ts';

/** What `pause` and `resume` apply to: a topic, or a list of topics and partitions. */
export type PauseTargets =
  | string
  | readonly (
      | string
      | TopicPartition
      | {
          /** The topic name. */
          readonly topic: string;
          /** Some partitions of the topic. By default, all of them. */
          readonly partitions?: readonly number[];
        }
    )[];

export class Pauses {
  #isAllPaused = false;
  /** The topics that were paused or resumed since the whole consumer was. */
  readonly #topics = new Map<string, boolean>();

  isPaused(topic: string): boolean {
    return this.#topics.get(topic) ?? this.#isAllPaused;
  }

  /** Pauses or resumes topics, or by default the whole consumer. */
  set(isPaused: boolean, topics: readonly string[] | undefined): void {
    for (const topic of topics ?? []) this.#topics.set(topic, isPaused);
    if (topics) return;
    this.#isAllPaused = isPaused;
    this.#topics.clear();
  }

  /** Ends a wider pause once all its partitions are resumed, as by `resume(paused())`. Nothing would show it otherwise. */
  onResumed(resumed: readonly TopicPartition[], paused: readonly TopicPartition[]): void {
    const left = new Set(paused.map(({ topic }) => topic));
    if (left.size === 0) this.#isAllPaused = false;
    for (const { topic } of resumed) if (!left.has(topic)) this.#topics.set(topic, false);
  }
}

/**
 * Separates whole topics from single partitions. `topics` is undefined for the whole consumer.
 *
 * @throws ClientError `INVALID_CONFIG` for anything else
 */
export function splitTargets(targets: PauseTargets | undefined): {
  readonly topics: readonly string[] | undefined;
  readonly partitions: readonly TopicPartition[];
} {
  if (targets === undefined) return { topics: undefined, partitions: [] };
  const topics: string[] = [];
  const partitions: TopicPartition[] = [];
  const isList = typeof targets !== 'string' && Symbol.iterator in Object(targets);
  for (const target of isList ? targets : [targets]) {
    const {
      topic,
      partition,
      partitions: some,
      ...others
    } = Object(typeof target === 'string' ? { topic: target } : target);
    const isTopic = partition === undefined && some === undefined;
    if (typeof topic !== 'string' || (isTopic && Object.keys(others).length > 0))
      throw new ClientError(
        'INVALID_CONFIG',
        `${stringifyExact(target)} is neither a topic nor { topic, partition }`,
      );
    if (isTopic) topics.push(topic);
    else for (const each of some ?? [partition]) partitions.push({ topic, partition: each });
  }
  return { topics, partitions };
}
