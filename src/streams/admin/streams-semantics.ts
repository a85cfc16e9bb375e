/**
 * Records which version of the streams semantics an application uses, so that an upgrade never changes its results.
 * The version is read from the metadata of the group's committed offsets:
 *
 * | metadata                                                | committed by                              | semantics |
 * | ------------------------------------------------------- | ----------------------------------------- | --------- |
 * | `streams/1 ...` without an event time                   | a release that had only semantics 1       | 1         |
 * | `streams/1 ...` with the word `~1`                      | a later release that runs semantics 1     | 1         |
 * | `streams/1 ...` with an event time, and without `~1`    | a release that runs semantics 2           | 2         |
 * | `~1`                                                    | an offset reset or a restore              | 1         |
 *
 * The 1 in `streams/1` is the version of the metadata format. An offset reset or an expiry can erase the commits, so an
 * application with semantics 1 also has an empty marker topic.
 */

import type { AdminRequests } from '../../core/client/admin/requests.ts';
import { isRetriable } from '../../core/client/errors.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';

/**
 * The rules that decide the results of a streams application.
 *
 * - 1: a table join sees the current row, `toTable` keeps the last record to arrive, and a window is partitioned by its
 *   whole key.
 * - 2: a join is as of event time, `toTable` keeps the newest record after a change of key, and all windows of a key
 *   share a partition.
 */
export type Semantics = 1 | 2;

/** The word in the metadata of a commit that stands for semantics 1. Earlier releases ignore it. */
export const SEMANTICS_1_WORD = '~1';

/** Returns the name of the marker topic, whose existence means that the application uses semantics 1. */
export const semanticsTopicOf = (applicationId: string): string => `${applicationId}-streams-semantics-1`;

/** An event time is the last word of the metadata, and starts with `@`. Releases before semantics 2 wrote none. */
const hasEventTime = (metadata: string): boolean => / @[mn]\S*$/.test(metadata);
const hasSemantics1Word = (metadata: string): boolean => metadata.split(' ').includes(SEMANTICS_1_WORD);

/** Returns the semantics of one commit, or undefined if it has none, such as a commit by a Kafka tool. */
export function semanticsOfCommit(metadata: string | null): Semantics | undefined {
  if (metadata === SEMANTICS_1_WORD) return 1;
  if (!metadata?.startsWith('streams/1 ')) return undefined;
  return hasEventTime(metadata) && !hasSemantics1Word(metadata) ? 2 : 1;
}

/**
 * Returns the semantics with which an application last ran, given the metadata of all its committed offsets. An idle
 * partition can keep a commit from an old release, so one commit with an event time outweighs those without. The word
 * `~1` outweighs both, because only the newest releases write it.
 */
export function lastSemanticsOf(commits: readonly (string | null)[]): Semantics | undefined {
  const known = commits.filter((metadata): metadata is string => semanticsOfCommit(metadata) !== undefined);
  if (known.length === 0) return undefined;
  return known.some(hasEventTime) && !known.some(hasSemantics1Word) ? 2 : 1;
}

/** Returns the metadata that a reset or a restore commits in place of `commits`, so that semantics 1 is not forgotten. */
export const metadataOfMovedOffset = (commits: readonly (string | null)[]): string =>
  lastSemanticsOf(commits) === 1 ? SEMANTICS_1_WORD : '';

/** Creates the marker topic for semantics 1. A permanent error, such as a missing ACL, only causes a warning. */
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
