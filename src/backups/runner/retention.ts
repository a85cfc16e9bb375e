/** Decides which complete backups a prune keeps. A backup is removed only if a later one can replace it. */

import { forEachConcurrently } from '../../core/platform/worker-pool.ts';
import { verifySegmentObject } from '../../core/storage/log/segment-object/reader.ts';
import type { ObjectInfo, ReadableObjectStore } from '../../core/storage/object-store/object-store.ts';
import { isLost } from './inspect.ts';
import {
  descendsFrom,
  type Manifest,
  type OffsetRange,
  objectsOf,
  type PartitionBackup,
  segmentsOf,
} from './manifest.ts';

const CONCURRENCY = 4;

interface Policy {
  readonly nowMs: number;
  readonly keepLast?: number | undefined;
  readonly keepMs?: number | undefined;
}

/** The backups of one cluster. A copy of its data directories has the same id, but starts another lineage. */
interface Lineage {
  readonly newest: Manifest;
  /** The backups that are kept and have all their objects, newest first. */
  readonly kept: Manifest[];
  /** True once one of them was read and found valid. */
  isVerified: boolean;
}

type IsReadable = (object: Pick<ObjectInfo, 'name' | 'sizeBytes'>) => boolean;

export class Retention {
  readonly warnings: string[] = [];
  readonly #store: ReadableObjectStore;
  readonly #isReadable: IsReadable;
  readonly #policy: Policy;
  readonly #lineages: Lineage[] = [];
  /** Whether each object that has been read is valid. */
  readonly #checked = new Map<string, boolean>();

  constructor(store: ReadableObjectStore, isReadable: IsReadable, policy: Policy) {
    this.#store = store;
    this.#isReadable = isReadable;
    this.#policy = policy;
  }

  /**
   * Decides the fate of the next older backup. Call it for every complete backup, from the newest to the oldest,
   * because each decision depends on the backups that were kept before.
   */
  async decideNext(backup: Manifest): Promise<'keep' | 'remove'> {
    const lineages = this.#lineagesOf(backup);
    if (this.#isRequiredByPolicy(backup, lineages)) {
      const lost = objectsOf(backup).find((object) => !this.#isReadable(object));
      if (lost) {
        this.warnings.push(
          `the backup ${backup.id} does not count, because its object ${lost.name} is missing, truncated or archived`,
        );
        return 'keep';
      }
    } else {
      const reason = await this.#reasonToKeep(backup, lineages);
      if (reason === undefined) return 'remove';
      this.warnings.push(`the backup ${backup.id} is kept, because ${reason}`);
    }
    for (const { kept } of lineages) kept.push(backup);
    return 'keep';
  }

  /** Returns the lineages that include a backup. It starts a new one if there is none. */
  #lineagesOf(backup: Manifest): Lineage[] {
    const isOwn = ({ newest }: Lineage) => descendsFrom(newest, backup);
    if (!this.#lineages.some(isOwn)) this.#lineages.push({ newest: backup, kept: [], isVerified: false });
    return this.#lineages.filter(isOwn);
  }

  #isRequiredByPolicy({ timeMs }: Manifest, lineages: readonly Lineage[]): boolean {
    const { nowMs, keepLast, keepMs } = this.#policy;
    const countMax = Math.max(1, keepLast ?? (keepMs === undefined ? Number.POSITIVE_INFINITY : 1));
    const isYoung = keepMs !== undefined && nowMs - timeMs < keepMs;
    return isYoung || lineages.some(({ kept }) => kept.length < countMax);
  }

  async #reasonToKeep(backup: Manifest, lineages: readonly Lineage[]): Promise<string | undefined> {
    for (const lineage of lineages) {
      const missing = lineage.kept.map((later) => missingFrom(later, backup));
      if (!missing.includes(undefined)) return `later backups lack ${missing[0]}; remove it with --id`;
      for (const later of lineage.kept.toReversed())
        lineage.isVerified ||= await this.#isValidBeyond(later, backup);
      if (!lineage.isVerified) return 'all later backups have corrupt objects';
    }
    return undefined;
  }

  /** Reads the objects that `later` does not share with `earlier`. A corrupt shared object would spoil both. */
  async #isValidBeyond(later: Manifest, earlier: Manifest): Promise<boolean> {
    const shared = new Set(segmentsOf(earlier).map(({ name }) => name));
    const added = segmentsOf(later).filter(({ name }) => !shared.has(name));
    await forEachConcurrently(added, CONCURRENCY, async (segment) => {
      if (this.#checked.has(segment.name)) return;
      const isValid = await verifySegmentObject(this.#store, segment).then(
        () => true,
        (error: unknown) => (isLost(error) ? false : Promise.reject(error)),
      );
      this.#checked.set(segment.name, isValid);
    });
    return added.every(({ name }) => this.#checked.get(name));
  }
}

/** Names records of `earlier` that `later` lacks because of an exclusion or a gap. */
function missingFrom(later: Manifest, earlier: Manifest): string | undefined {
  const excluded = new Set(later.excludedTopics);
  const topics = new Map(later.topics.map(({ topicId, partitions }) => [topicId, partitions]));
  for (const { name, topicId, partitions } of earlier.topics) {
    if (excluded.has(name)) return `the topic ${name}`;
    for (const backup of partitions) {
      const { partition } = backup;
      const laterGaps = topics.get(topicId)?.[partition]?.gaps ?? [];
      const gap = laterGaps.find((each) => hasOffsetsIn(backup, each));
      if (gap) return `the offsets ${gap.baseOffset} to ${gap.endOffset - 1} of ${name}-${partition}`;
    }
  }
  return undefined;
}

/** True if the range overlaps a partition's backup, and is not within one of that backup's own gaps. */
function hasOffsetsIn({ startOffset, endOffset, gaps = [] }: PartitionBackup, range: OffsetRange): boolean {
  if (range.baseOffset >= endOffset || range.endOffset <= startOffset) return false;
  const overlapEnd = Math.min(range.endOffset, endOffset);
  return !gaps.some((gap) => gap.baseOffset <= range.baseOffset && gap.endOffset >= overlapEnd);
}
