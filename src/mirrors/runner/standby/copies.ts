/** Keeps a copy for each selected topic of the source, and decides whether the copies hold a cut. */

import { inRequests } from '../../../backups/runner/restore/target.ts';
import { ERROR_CODE } from '../../../core/protocol/errors/errors.ts';
import {
  MIRROR_STATE,
  MIRROR_TOPICS_MAX,
  type MirroredTopic,
  MirrorTopics,
} from '../../protocol/messages/mirror.ts';
import type { CopyContext, TopicCopy } from '../partition-copy.ts';
import { configsOf } from '../topics.ts';
import type { SourceCut, SourceTopic } from './source-cuts.ts';

/** A topic of a cut, and its copy. */
export interface Pair {
  readonly original: SourceTopic;
  readonly copy: MirroredTopic;
}

/** A failed creation is repeated after this time. */
const RETRY_MS = 2_000;

export class Copies {
  readonly #context: CopyContext;
  readonly #running: ReadonlyMap<string, TopicCopy>;
  readonly #configs = new WeakMap<SourceTopic, ReadonlyMap<string, string | null>>();
  /** The source's ids of the topics that were promoted and then deleted in the target. */
  readonly #skipped = new Set<string>();
  /** The reasons why topics have no copy, by name. */
  readonly #failures = new Map<string, string>();
  #retryAtMs = 0;
  #stored: ReadonlyMap<string, MirroredTopic> = new Map();
  #topics: SourceCut['topics'] | undefined;
  #selected: ReadonlyMap<string, SourceTopic> = new Map();

  constructor(context: CopyContext, running: ReadonlyMap<string, TopicCopy>) {
    this.#context = context;
    this.#running = running;
  }

  get notes(): string[] {
    return [...this.#failures.values()];
  }

  /** Learns the topics of the target. */
  update(stored: readonly MirroredTopic[]): void {
    this.#stored = new Map(stored.map((topic) => [topic.name, topic]));
  }

  /** A copy that the source no longer lists still counts, until a cut hides it. */
  selects(name: string): boolean {
    return this.#selected.has(name) || !this.#topics?.has(this.#stored.get(name)?.sourceTopicId ?? '');
  }

  configsOf({ sourceTopicId }: MirroredTopic): TopicCopy['configs'] {
    const original = this.#topics?.get(sourceTopicId);
    if (!original?.isSelected) return undefined;
    const configs =
      this.#configs.get(original) ??
      new Map(configsOf(original.configs).configs.map(({ name, value }) => [name, value]));
    this.#configs.set(original, configs);
    return configs;
  }

  /** Creates the copies and partitions that are missing, and returns whether the topics have changed. */
  async create(topics: SourceCut['topics']): Promise<boolean> {
    const { target, mirror, epoch } = this.#context;
    const { clock } = target.runtime;
    const isNew = topics !== this.#topics;
    if (isNew) {
      this.#topics = topics;
      this.#selected = new Map(
        [...topics.values()].filter((each) => each.isSelected).map((each) => [each.name, each]),
      );
    } else if (clock.monotonicMs() < this.#retryAtMs) return false;
    this.#retryAtMs = clock.monotonicMs() + RETRY_MS;
    const lacking = [...this.#selected.values()].filter((original) => {
      const copy = this.#stored.get(original.name);
      if (this.#isLeftOut(original)) return false;
      if (copy?.sourceTopicId !== original.topicId) return true;
      const isPromotedSince = copy.lineage.restoredMs < original.lineage.restoredMs;
      return (
        copy.state === MIRROR_STATE.mirroring && (copy.partitions < original.partitions || isPromotedSince)
      );
    });
    const failures = new Map<string, string>();
    for (const some of inRequests(lacking, ({ partitions }) => partitions))
      for (let at = 0; at < some.length; at += MIRROR_TOPICS_MAX) {
        const originals = some.slice(at, at + MIRROR_TOPICS_MAX);
        const wanted = originals.map(({ name, topicId, partitions, lineage, configs }) => ({
          name,
          sourceTopicId: topicId,
          numPartitions: partitions,
          lineage,
          configs: configsOf(configs).configs,
        }));
        const response = await target.sendAny(MirrorTopics, { mirror, epoch, topics: wanted });
        for (const [index, { name, errorCode, errorMessage }] of response.topics.entries())
          if (errorCode !== ERROR_CODE.NONE) failures.set(name, `topic ${name}: ${errorMessage}`);
          else if (errorMessage) this.#skipped.add(originals[index]?.topicId ?? '');
      }
    this.#failures.clear();
    for (const [name, text] of failures) this.#failures.set(name, text);
    return isNew || lacking.length > failures.size;
  }

  /** Returns the topics of a cut if the copies hold all of it, and otherwise the first reason why they do not. */
  pairsIn({ topics, positions }: SourceCut): Pair[] | string {
    const pairs: Pair[] = [];
    for (const original of topics.values()) {
      if (!original.isSelected || this.#isLeftOut(original)) continue;
      const { name, topicId } = original;
      const [copy, running] = [this.#stored.get(name), this.#running.get(name)];
      if (copy?.sourceTopicId !== topicId || copy.partitions < original.partitions)
        return this.#failures.get(name) ?? `${name} has no copy yet`;
      if (running?.stored.topicId !== copy.topicId || running.stopped !== undefined)
        return `${name} has stopped: ${running?.stopped ?? copy.problem}`;
      for (const { partition, startOffset, endOffset } of positions.get(topicId)?.values() ?? []) {
        const log = running.partitions[partition];
        // Until a fetch has succeeded, the copy may be of a log that has diverged.
        if (!log || log.sourceEndOffset < 0 || log.endOffset < endOffset)
          return log?.problem ? `${name}, ${log.problem}` : `${name}-${partition} is still being copied`;
        if (log.skippedOffset > startOffset)
          return `the source deletes the records of ${name}-${partition} before they are copied`;
      }
      pairs.push({ original, copy });
    }
    return pairs;
  }

  /** True if the source can no longer supply a cut, because a later position shows a truncation or a compaction. */
  isOvertaken(
    { topics, positions }: SourceCut,
    later: { topicId: string; partition: number; endOffset: number; compactedOffset: number },
  ): boolean {
    const own = positions.get(later.topicId)?.get(later.partition);
    if (!own) return false;
    const log = this.#running.get(topics.get(later.topicId)?.name ?? '')?.partitions[later.partition];
    const isCompacted = later.compactedOffset > Math.max(own.stableOffset, own.compactedOffset);
    return later.endOffset < own.endOffset || (isCompacted && (log?.endOffset ?? 0) < own.endOffset);
  }

  /** Returns the ids of the copies whose topic had been deleted at a cut. */
  deletedIn({ topics }: SourceCut): string[] {
    // A topic that is newer than the cut is missing in it too.
    return [...this.#stored.values()]
      .filter(
        ({ state, sourceTopicId: id }) =>
          state < MIRROR_STATE.promoting && !topics.has(id) && !this.#topics?.has(id),
      )
      .map(({ topicId }) => topicId);
  }

  #isLeftOut({ name, topicId }: SourceTopic): boolean {
    return this.#skipped.has(topicId) || this.#stored.get(name)?.state === MIRROR_STATE.promoted;
  }
}
