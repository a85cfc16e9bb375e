/**
 * How a cluster remembers the semantics of a streams application. Each commit shows those with which it was made. An
 * application with semantics 1 also has an empty topic, because a reset or an expiry erases commits.
 */

import type { Logger } from '../../platform/ports.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { isRetriable } from '../errors.ts';
import type { AdminRequests } from './requests.ts';

/**
 * The rules that decide the results of a streams application. With 1, a table join sees the current row, `toTable`
 * keeps the last record to arrive, and a window is partitioned by its whole key. With 2, a join is as of event time,
 * `toTable` keeps the newest record after a change of key, and all windows of a key share a partition.
 */
export type Semantics = 1 | 2;

/** The word in the metadata of a commit that stands for semantics 1. Earlier releases ignore it. */
export const SEMANTICS_1_WORD = '~1';

export const semanticsTopicOf = (applicationId: string): string => `${applicationId}-streams-semantics-1`;

/** The releases that had only semantics 1 wrote no event time, which is the last word and starts with `@`. */
const hasEventTime = (metadata: string): boolean => / @[mn]\S*$/.test(metadata);
const namesSemantics1 = (metadata: string): boolean => metadata.split(' ').includes(SEMANTICS_1_WORD);

/** Returns undefined for an offset that says nothing about semantics, such as one that a Kafka tool committed. */
export function semanticsOfCommit(metadata: string | null): Semantics | undefined {
  if (metadata === SEMANTICS_1_WORD) return 1;
  if (!metadata?.startsWith('streams/1 ')) return undefined;
  return hasEventTime(metadata) && !namesSemantics1(metadata) ? 2 : 1;
}

/**
 * Returns the semantics with which an application last ran, given the metadata of its commits. If the commits differ,
 * the newest release decides: an application that one release has moved to semantics 2 must not move back.
 */
export function lastSemanticsOf(commits: readonly (string | null)[]): Semantics | undefined {
  const made = commits.filter((metadata): metadata is string => semanticsOfCommit(metadata) !== undefined);
  if (made.length === 0) return undefined;
  return made.some(hasEventTime) && !made.some(namesSemantics1) ? 2 : 1;
}

/** Returns the metadata for an offset that a reset or a restore moves, given that of the commits which it replaces. */
export const metadataOfMovedOffset = (commits: readonly (string | null)[]): string =>
  lastSemanticsOf(commits) === 1 ? SEMANTICS_1_WORD : '';

/** Creates the topic that stands for semantics 1. A principal that may not do so gets a warning. */
export async function rememberSemantics1(
  admin: Pick<AdminRequests, 'createTopic'>,
  applicationId: string,
  warnings: Pick<Logger, 'warn'>,
): Promise<void> {
  const topic = semanticsTopicOf(applicationId);
  try {
    await admin.createTopic({ name: topic, partitions: 1, ifNotExists: true });
  } catch (error) {
    if (!(error instanceof KafkaError) || isRetriable(error)) throw error;
    warnings.warn(
      { topic, reason: error.message },
      'The topic that keeps semantics 1 across a reset could not be created. Set the option semantics: 1 of streams()',
    );
  }
}
