/**
 * Checks that the internal topics of a promoted or restored application end where its offsets say. A mirror without a
 * cut copies them independently, and keeps its copy of a topic that a reset has replaced.
 */

import { lineageOf } from '../../core/client/cluster/lineage.ts';
import { fetchCommitted } from '../../core/client/consumer/offset-resolver.ts';
import { keyOf, partitionName } from '../../core/client/topic-partition.ts';
import type { TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import { continuedEnd } from '../../core/protocol/recovery/lineage.ts';
import { gapsOf, isResumeOffset, pastGaps } from '../../core/protocol/recovery/offset-gaps.ts';
import { isWatermark } from '../topology/clocks.ts';
import type { StoreSpec, Subtopology } from '../topology/types.ts';
import { type CommitMetadata, decodeMetadata, entriesOf, hashOf, tagOf } from './commit-metadata.ts';
import { type Context, lookupDeadline } from './context.ts';
import { resetAdvice, StreamsError } from './failures.ts';
import { readRanges } from './read-ranges.ts';
import { inputTopicsOf } from './takeover.ts';

type Origins = TopicLineage['origins'];
/** The commits of each task of a subtopology. */
type TaskCommits = readonly (readonly (CommitMetadata | undefined)[])[];

/** Returns the offset below which a copy has the records of the topic that a commit has tagged. */
function copiedEndOf(origins: Origins, tags: readonly string[], partition: number): number {
  const origin = origins.findLast(({ topicId }) => tags.includes(tagOf(topicId)));
  return (origin && continuedEnd(origins, origin.topicId, partition)) ?? 0;
}

/** @throws StreamsError if records would be missed or counted twice */
export async function checkCopiedState(context: Context, signal: AbortSignal): Promise<void> {
  if (context.topology.subtopologies.every(({ stores }) => stores.length === 0)) return;
  const check = new CopyCheck(context, signal);
  // Stable offsets would make each start wait for the transactions of all instances, so they only confirm a failure.
  await check.run(false).catch((error: unknown) => {
    if (error instanceof StreamsError) return check.run(true);
    throw error;
  });
}

class CopyCheck {
  readonly #context: Context;
  readonly #signal: AbortSignal;

  constructor(context: Context, signal: AbortSignal) {
    this.#context = context;
    this.#signal = signal;
  }

  async run(requireStable: boolean): Promise<void> {
    const { cluster, settings, topology } = this.#context;
    const committed = await this.#retry(() =>
      fetchCommitted(cluster, settings.applicationId, null, undefined, requireStable),
    );
    if (committed.size === 0) return;
    const check = async (subtopology: Subtopology): Promise<void> => {
      const inputs = await Promise.all(inputTopicsOf(subtopology).map((name) => this.#topic(name)));
      const length = Math.max(...inputs.map(({ partitions }) => partitions.length));
      const tasks = Array.from({ length }, (_, partition) =>
        inputs
          .flatMap(({ topicId }) => committed.get(keyOf(topicId, partition)) ?? [])
          .map(({ metadata }) => decodeMetadata(metadata)),
      );
      await Promise.all([
        ...subtopology.stores.map((store) => this.#checkChangelog(store, tasks)),
        ...subtopology.repartitionSinkTopics.map((topic) => this.#checkRepartition(topic, tasks)),
      ]);
    };
    await Promise.all(topology.subtopologies.map(check));
  }

  async #checkChangelog(store: StoreSpec, tasks: TaskCommits): Promise<void> {
    const topic = store.changelog.name;
    const tagsOf = (commits: TaskCommits[number]) => commits.flatMap((commit) => commit?.changelogTags ?? []);
    const origins = await this.#uncheckedOrigins(store.name, topic, tagsOf(tasks.flat()));
    for (const [partition, commits] of origins.length > 0 ? tasks.entries() : []) {
      const entries = entriesOf(store, commits);
      if (entries.length === 0) continue;
      const end = Math.max(...entries.map(({ offset }) => offset));
      const tags = tagsOf(commits);
      // An earlier release wrote no tags, so its commit may also be from after the copy.
      const isLost =
        tags.length > 0
          ? end > copiedEndOf(origins, tags, partition) && !isResumeOffset(end)
          : pastGaps(gapsOf(origins, partition), end - 1) > end;
      if (isLost) throw this.#errorOf(store.name, topic, partition, 'lost');
      await this.#checkNothingFollows(store.name, topic, partition, end, origins);
    }
  }

  async #checkRepartition(topic: string, tasks: TaskCommits): Promise<void> {
    const name = topic.slice(this.#context.settings.applicationId.length + 1, -'-repartition'.length);
    const all = tasks.flat().map((commit) => commit?.sent.get(hashOf(topic)));
    const sent = all.filter((each) => each !== undefined);
    if (sent.length === 0) return;
    const origins = await this.#uncheckedOrigins(
      name,
      topic,
      sent.map(({ tag }) => tag),
    );
    const known = origins.map(({ topicId }) => tagOf(topicId));
    for (const partition of origins.at(-1)?.endOffsets.keys() ?? []) {
      const isLost = sent.some(
        ({ tag, ends }) =>
          !known.includes(tag) || (ends?.[partition] ?? 0) > copiedEndOf(origins, [tag], partition),
      );
      if (isLost) throw this.#errorOf(name, topic, partition, 'lost');
      if (!all.every((each) => each?.ends && !each.isPartial)) continue;
      // The tasks note only what they have sent since the previous copy.
      const end = Math.max(
        origins.at(-2)?.endOffsets[partition] ?? 0,
        ...sent.map(({ ends }) => ends?.[partition] ?? 0),
      );
      await this.#checkNothingFollows(name, topic, partition, end, origins);
    }
  }

  /** Returns none if a task has committed with this very topic, which it does only after this check. */
  async #uncheckedOrigins(name: string, topic: string, tags: readonly string[]): Promise<Origins> {
    const { cluster, settings, telemetry } = this.#context;
    const origins = await this.#retry(async () => {
      const { topicId } = await this.#topic(topic);
      return tags.includes(tagOf(topicId)) ? [] : (await lineageOf(cluster, topic, topicId)).origins;
    });
    if (origins.length === 0 || !settings.acceptChanges.includes(name)) return origins;
    telemetry.warn(
      { topic },
      'The promoted or restored copy of this topic is not checked, because acceptChanges lists it, so results may be wrong. Remove the option after this deployment',
    );
    return [];
  }

  async #checkNothingFollows(
    name: string,
    topic: string,
    partition: number,
    from: number,
    origins: Origins,
  ): Promise<void> {
    const range = { topic, partition, from, to: origins.at(-1)?.endOffsets[partition] ?? 0 };
    for await (const records of readRanges(this.#context, [range], this.#signal))
      if (!records.every(isWatermark)) throw this.#errorOf(name, topic, partition, 'ahead');
  }

  #errorOf(name: string, topic: string, partition: number, kind: 'lost' | 'ahead'): StreamsError {
    const problem =
      kind === 'lost'
        ? 'lacks records that the committed offsets include, or predates a reset'
        : 'has records that are newer than the committed offsets, so they would be counted twice';
    return new StreamsError(
      'STATE_LOST',
      `the promoted or restored copy of ${partitionName({ topic, partition })} ${problem}. To rebuild the state, ` +
        `${resetAdvice(this.#context.settings.applicationId)}. To continue with wrong results, add "${name}" to acceptChanges`,
    );
  }

  #topic(name: string): ReturnType<Context['cluster']['topic']> {
    return this.#context.cluster.topic(name, lookupDeadline(this.#context.cluster));
  }

  #retry<T>(attempt: () => Promise<T>): Promise<T> {
    return this.#context.cluster.retry(lookupDeadline(this.#context.cluster), attempt, this.#signal);
  }
}
