/**
 * Deletes the objects that the metadata no longer references: expired segments, those of deleted topics, and
 * orphans of failed uploads. Nothing else deletes objects. An object that is unused according to any committed
 * image is unused permanently, so safety depends neither on clocks nor on being the current controller.
 * That holds within one lineage. `Ownership` suspends the sweeper while there may be another.
 */

import { deltaOf } from '../../cluster/metadata/delta.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { inOrder } from '../../cluster/metadata/in-order.ts';
import { remoteLogIn } from '../../cluster/metadata/sections/remote-logs.ts';
import { assert } from '../../platform/assert.ts';
import { graceMsOf, type OverdueErasure } from '../../platform/erasure.ts';
import { expiryTimeMs } from '../../platform/time/agreed-time.ts';
import { isStoreError } from '../object-store/object-store.ts';
import type { TieringContext } from './context.ts';
import { isReferenced } from './entry-tree.ts';
import { TIERING_METRICS } from './metrics.ts';
import { nameOf, type ParsedName, parseName, prefixBetween, prefixOf } from './object-names.ts';
import type { Ownership } from './ownership.ts';

/** A multipart upload of this age is considered abandoned. Aborting a live one only causes a retry. */
const ABANDONED_MS = 24 * 3600 * 1000;
const CONCURRENT_DELETES = 16;
/** A long sweep looks for copies of the cluster this often. */
const OWNERSHIP_CHECK_MS = 5_000;

/** Ends a sweep, because another lineage may need the objects. */
class Suspended extends Error {}

export class Sweeper {
  readonly #context: TieringContext;
  readonly #ownership: Ownership | undefined;

  constructor(context: TieringContext, ownership?: Ownership) {
    this.#context = context;
    this.#ownership = ownership;
  }

  /** Sweeps whenever this node is the controller, until the node stops. */
  async run(isController: () => boolean): Promise<void> {
    const { host, signal } = this.#context;
    let last: { readonly image: MetadataImage; readonly fullMs: number } | undefined;
    let sweptMs = host.clock.monotonicMs();
    // A new controller cannot know for how long the sweeps of its predecessors have failed.
    let outcome: 'none' | 'blocked' | 'swept' = 'none';
    host.erasure?.watch(() => this.#overdue(sweptMs, outcome === 'blocked'));
    while (!signal.aborted) {
      // Using an image of this age lets reads of newly deleted records finish.
      const image = host.image();
      await this.#context.wait(host.limits.retentionCheckMs);
      const nowMs = host.clock.monotonicMs();
      if (!isController()) [sweptMs, outcome] = [nowMs, 'none'];
      else if (outcome === 'none' && this.#ownership?.suspension === 'copy') outcome = 'blocked';
      if (last && (!isController() || nowMs - last.fullMs >= host.limits.tieredSweepIntervalMs))
        last = undefined;
      if (!isController() || image.index === 0 || signal.aborted || this.#ownership?.suspension) continue;
      try {
        await (last ? this.#sweepChanges(last.image, image) : this.sweepAll(image));
        last = { image, fullMs: last?.fullMs ?? nowMs };
        [sweptMs, outcome] = [nowMs, 'swept'];
      } catch (error) {
        if (outcome === 'none') outcome = 'blocked';
        if (!(error instanceof Suspended)) this.#context.failed('sweep', {}, error);
      }
    }
  }

  /** An object becomes unused up to half a deadline after its records were deleted. */
  #overdue(sweptMs: number, hasOnlyFailed: boolean): OverdueErasure[] {
    const { clock, erasure } = this.#context.host;
    if (
      !erasure ||
      clock.monotonicMs() - sweptMs <= (hasOnlyFailed ? graceMsOf(erasure) : erasure.deadlineMs / 2)
    )
      return [];
    const reason = this.#ownership?.suspension
      ? 'deletions are suspended, because a copy of the cluster may use the store; confirm its owner'
      : 'unused objects cannot be deleted; see the warnings about the store';
    return [{ what: 'tiered storage', reason }];
  }

  /** Deletes all of this cluster's objects that are unused according to `image`, which must be committed. */
  async sweepAll(image: MetadataImage): Promise<void> {
    const { host, remote, signal } = this.#context;
    const prefix = prefixOf(host.clusterId());
    await this.#sweep(image, prefix);
    // Some servers and policies deny this request, which is no reason to list all objects again.
    await remote.store
      .abortUploads(prefix, expiryTimeMs(host.clock) - ABANDONED_MS, { signal })
      .catch((error: unknown) => this.#context.failed('sweep', {}, error));
  }

  /** Lists only the prefixes under which records were deleted between two images, because requests cost money. */
  async #sweepChanges(before: MetadataImage, after: MetadataImage): Promise<void> {
    const clusterId = this.#context.host.clusterId();
    for (const topic of deltaOf(before.topics, after.topics).removed)
      if (topic.config.tiering) await this.#sweep(after, prefixOf(clusterId, topic.id));
    for (const [topicId, partitions] of inOrder(after.remoteLogs)) {
      if (partitions === before.remoteLogs.get(topicId)) continue;
      for (const [partition, state] of inOrder(partitions)) {
        const old = remoteLogIn(before, topicId, partition);
        const [first] = old.entries;
        const prefix = prefixOf(clusterId, topicId, partition);
        const hasUploaded = state.fenceIndex !== old.fenceIndex;
        if (!first && !hasUploaded) continue;
        if (state.entries.length === 0 || state.endOffset < old.endOffset) await this.#sweep(after, prefix);
        else if (
          (first && first.baseOffset !== state.entries[0]?.baseOffset) ||
          (state.startOffset > old.startOffset &&
            (first?.level !== 0 || first.endOffset <= state.startOffset))
        ) {
          const narrowed = prefixBetween(prefix, first?.baseOffset ?? old.startOffset, state.startOffset);
          await this.#sweep(after, narrowed, state.startOffset);
        }
      }
    }
  }

  async #sweep(image: MetadataImage, prefix: string, endOffset = Number.POSITIVE_INFINITY): Promise<void> {
    const { host, remote, signal } = this.#context;
    this.#context.checkOwner();
    const unused: string[] = [];
    let checkAtMs = Number.NEGATIVE_INFINITY;
    const deleteUnused = async () => {
      if (unused.length > 0 && host.clock.monotonicMs() >= checkAtMs) {
        if (await this.#ownership?.check()) throw new Suspended();
        checkAtMs = host.clock.monotonicMs() + OWNERSHIP_CHECK_MS;
      }
      await Promise.all(
        unused.splice(0).map(async (name) => {
          await remote.store.delete(name, { signal });
          host.meter?.counter(TIERING_METRICS.deletedObjects).add();
        }),
      );
    };
    for await (const { name } of remote.store.list(prefix, { signal })) {
      const object = parseName(name);
      if (!object || object.baseOffset >= endOffset || !(await this.#isUnused(image, object))) continue;
      // A deletion is final, so the decision is checked in another way, and against the latest metadata.
      const { entries } = remoteLogIn(host.image(), object.topicId, object.partition);
      const directory = prefixOf(host.clusterId(), object.topicId, object.partition);
      const isLive = entries.some((entry) => entry.id === object.id && nameOf(directory, entry) === name);
      assert(!isLive, 'the sweeper deletes no live object', { name, index: image.index });
      unused.push(name);
      if (unused.length === CONCURRENT_DELETES) await deleteUnused();
    }
    await deleteUnused();
  }

  async #isUnused(image: MetadataImage, object: ParsedName): Promise<boolean> {
    const { host, remote } = this.#context;
    const { topicId, partition, beginIndex } = object;
    // The topic existed at `beginIndex`. An earlier image may just not contain it yet.
    if (!image.topics.has(topicId)) return beginIndex <= image.index;
    const state = remoteLogIn(image, topicId, partition);
    if (beginIndex >= state.fenceIndex) return false;
    const childrenOf = remote.manifests.under(prefixOf(host.clusterId(), topicId, partition));
    try {
      return !(await isReferenced(state, object, childrenOf));
    } catch (error) {
      if (isStoreError(error, 'unavailable')) throw error;
      // Keep whatever an unreadable manifest may list, and continue with the other objects.
      this.#context.failed('sweep', { topicId, partition }, error);
      return false;
    }
  }
}
