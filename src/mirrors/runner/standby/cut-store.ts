/** Makes a cut the held one. It sends each cluster only what that is not known to have. */

import { forEachConcurrently } from '../../../core/platform/worker-pool.ts';
import { mirroredProducerId } from '../../../core/protocol/records/producer-id-ranges.ts';
import {
  type CutItem,
  DescribeHeldCut,
  pagesOf,
  ReportStandbyCut,
  type StoreCutRequest,
  StoreStandbyCut,
} from '../../protocol/messages/standby.ts';
import { type Link, sendToCopy } from '../partition-copy.ts';
import { configsOf } from '../topics.ts';
import type { Pair } from './copies.ts';
import { NO_CUT, type SourceCut, type SourcePosition } from './source-cuts.ts';

/** The target writes an item and its effect into one entry, which may have 4 MiB. */
const PAGE_BYTES = 1024 * 1024;
/** Everything is sent again after this time, which renews the offsets of idle groups before they expire. */
const RESEND_MS = 3_600_000;
/** While no partition changes, the source learns of a later cut only this often, because that costs it a write. */
const IDLE_REPORT_MS = 5_000;
const TRIMS_AT_ONCE = 16;

/** A cut that the target holds. */
export interface Held {
  readonly cut: SourceCut;
  /** Keyed by the id of the copy. */
  readonly pairs: ReadonlyMap<string, Pair>;
}

/** Returns the positions of a copy that differ from those in an earlier cut. */
function changedPositions(
  before: Held | undefined,
  { positions }: SourceCut,
  { original, copy }: Pair,
): SourcePosition[] {
  const known = before?.pairs.has(copy.topicId) ? before.cut.positions.get(original.topicId) : undefined;
  const all = positions.get(original.topicId);
  return !all || all === known ? [] : [...all.values()].filter((each) => known?.get(each.partition) !== each);
}

export class CutStore {
  /** The reasons why the target does not follow items or configs, by their key. */
  readonly notes = new Map<string, string>();
  readonly #link: Link;
  #sequence = 0;
  /** It is unknown at first, and after a failure. */
  #stored: Held | undefined;
  #resendAtMs = 0;
  #reported: { held?: Held; atMs: number } = { atMs: 0 };
  #trimmed: Held | undefined;

  constructor(link: Link) {
    this.#link = link;
  }

  /** Stores a cut that the copies hold. @throws KafkaError */
  async store(cut: SourceCut, all: readonly Pair[], deletedTopicIds: string[]): Promise<Held> {
    const nowMs = this.#link.target.runtime.clock.monotonicMs();
    const before = nowMs < this.#resendAtMs ? this.#stored : undefined;
    this.#stored = undefined;
    if (!before) this.#resendAtMs = nowMs + RESEND_MS;
    const known = before?.cut.items ?? NO_CUT.items;
    const { topicIds, itemKeys } = before
      ? { topicIds: [...before.pairs.keys()], itemKeys: known === cut.items ? [] : [...known.keys()] }
      : await this.#describe();
    const pairs = new Map(all.map((pair) => [pair.copy.topicId, pair]));
    const changed = known === cut.items ? [] : [...cut.items.filter((data, key) => known.get(key) !== data)];
    // A group is created before its progress, and removed after it.
    const items: CutItem[] = [
      ...itemKeys
        .filter((key) => !cut.items.has(key))
        .sort()
        .reverse()
        .map((key) => ({ key, data: null })),
      ...changed.sort(([a], [b]) => (a < b ? -1 : 1)).map(([key, data]) => ({ key, data })),
    ];
    const topics = all.flatMap((pair) => {
      const { topicId } = pair.copy;
      const isChanged = before?.pairs.get(topicId)?.original !== pair.original;
      if (isChanged) this.notes.delete(topicId);
      const partitions = changedPositions(before, cut, pair).map((each) => ({
        ...each,
        committingProducerIds: each.committingProducerIds.map(mirroredProducerId),
      }));
      const configs = isChanged ? configsOf(pair.original.configs).configs : [];
      return isChanged || partitions.length > 0 ? { topicId, configs, partitions } : [];
    });
    const droppedTopicIds = topicIds.filter((topicId) => !pairs.has(topicId));
    for (const topicId of droppedTopicIds) this.notes.delete(topicId);
    const { metadataIndex, timeMs, syncedMs } = cut;
    const last = {
      metadataIndex,
      timeMs,
      syncedMs,
      topicCount: pairs.size,
      topics,
      droppedTopicIds,
      deletedTopicIds,
    };
    const pages = pagesOf(items, PAGE_BYTES);
    for (const page of pages) await this.#send(page, page === pages.at(-1) ? last : null);
    this.#stored = { cut, pairs };
    return this.#stored;
  }

  /** Tells the source, which then releases what lies before the cut. @throws KafkaError */
  async report(held: Held): Promise<void> {
    const { source, target, mirror } = this.#link;
    const reported = this.#reported;
    const nowMs = source.runtime.clock.monotonicMs();
    const positions = [...held.pairs.values()].flatMap((pair) =>
      changedPositions(reported.held, held.cut, pair),
    );
    if (reported.held && positions.length === 0 && nowMs - reported.atMs < IDLE_REPORT_MS) return;
    const { metadataIndex, timeMs } = held.cut;
    await source.sendAny(ReportStandbyCut, {
      name: mirror,
      targetClusterId: target.clusterId,
      metadataIndex,
      timeMs,
      positions,
    });
    Object.assign(reported, { held, atMs: nowMs });
  }

  /** Makes the next report complete, because the source may have forgotten the standby. */
  forgetReport(): void {
    this.#reported = { atMs: 0 };
  }

  /** Advances the log start of each copy to that of the held cut. @throws KafkaError */
  async trim(held: Held): Promise<void> {
    const { target, epoch } = this.#link;
    const before = this.#trimmed;
    const due = [...held.pairs.values()].flatMap((pair) => {
      const { name: topic, topicId, sourceTopicId } = pair.copy;
      const known = before?.pairs.has(topicId) ? before.cut.positions.get(sourceTopicId) : undefined;
      return changedPositions(before, held.cut, pair)
        .filter(({ partition, startOffset }) => startOffset > (known?.get(partition)?.startOffset ?? 0))
        .map(({ partition, startOffset }) => ({ topic, topicId, partition, startOffset }));
    });
    await forEachConcurrently(due, TRIMS_AT_ONCE, async ({ startOffset, ...at }) => {
      await sendToCopy(target, at, { epoch, startOffset });
    });
    this.#trimmed = held;
  }

  async #describe(): Promise<{ topicIds: string[]; itemKeys: string[] }> {
    const { target, mirror } = this.#link;
    // This request fences an earlier one that is still on its way.
    await this.#send([], null);
    const { cut } = await target.sendAny(DescribeHeldCut, { mirror, withItemKeys: true });
    return { topicIds: cut?.topics.map(({ topicId }) => topicId) ?? [], itemKeys: cut?.itemKeys ?? [] };
  }

  async #send(items: CutItem[], cut: StoreCutRequest['cut']): Promise<void> {
    const { target, mirror, epoch } = this.#link;
    const request = { mirror, epoch, sequence: ++this.#sequence, keptPrincipals: [], items, cut };
    const { notes } = await target.sendAny(StoreStandbyCut, request);
    for (const { key } of items) this.notes.delete(key);
    for (const { key, text } of notes) this.notes.set(key, text);
  }
}
