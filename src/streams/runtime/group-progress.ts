/**
 * The positions and clocks of all tasks of the application. Those of other instances come from the group's committed
 * offsets, so they lag behind, and stand still while an instance is down.
 */

import { fetchCommitted } from '../../core/client/consumer/offset-resolver.ts';
import { keyOf } from '../../core/client/topic-partition.ts';
import { type ClockReport, NEVER, SourceClock, UNKNOWN } from '../topology/clocks.ts';
import { savedCommitTimeOf } from '../topology/consistent-task.ts';
import { type Peer, savedClockOf } from '../topology/time.ts';
import type { Subtopology } from '../topology/types.ts';
import { decodeMetadata, hashOf } from './commit-metadata.ts';
import { type Context, lookupDeadline } from './context.ts';
import { isRecoverable, reasonOf } from './failures.ts';
import { type Input, savedTimeOf } from './input.ts';
import { inputTopicsOf } from './takeover.ts';

/** The time between two lookups, while a task waits for another, while the offsets change, and otherwise. */
const INTERVAL_MS = { waiting: 25, changing: 250, quiet: 1_000 };
/** The commits of an instance that was just killed or stopped must not count as a running older release. */
const OLDER_RELEASE_MS = 10_000;

type Committed = Awaited<ReturnType<typeof fetchCommitted>>;

/** How background lookups reach the session. */
export interface Signals {
  wake(): void;
  fail(error: unknown): void;
}

export class GroupProgress {
  /** False until every task is known to run a release that recognizes watermark records. */
  maySendWatermarks = false;
  /** True while an instance of a release without watermarks runs tasks. */
  hasOlderRelease = false;
  /** The partition count of each source topic when the session first used it. */
  readonly sourceCounts = new Map<string, number>();
  readonly #context: Context;
  readonly #signals: Signals;
  readonly #localInput: (topic: string, partition: number) => Input | undefined;
  readonly #topics = new Map<string, { readonly topicId: string; readonly partitions: number }>();
  /** The reports over all partitions of a source, for one turn of all tasks. */
  readonly #reports = new Map<string, ClockReport>();
  #slowestCommitTime: number | undefined;
  #committed: Committed = new Map();
  #intervalMs = 0;
  #lookedUpAtMs = UNKNOWN;
  #isLookingUp = false;
  #isAwaited = false;
  #hasQuietInput = false;
  #olderReleaseSinceMs = NEVER;

  constructor(
    context: Context,
    signals: Signals,
    localInput: (topic: string, partition: number) => Input | undefined,
  ) {
    this.#context = context;
    this.#signals = signals;
    this.#localInput = localInput;
  }

  /** Loads the metadata that a task of this subtopology needs. */
  async loadTopics({ sinkTopics }: Subtopology): Promise<void> {
    const { cluster, topology } = this.#context;
    const load = async (name: string) => {
      const { topicId, partitions } = await cluster.topic(name, lookupDeadline(cluster));
      this.#topics.set(name, { topicId, partitions: partitions.length });
      const isSource = topology.subtopologies.some(({ sourceTopics }) => sourceTopics.includes(name));
      if (isSource && !this.sourceCounts.has(name)) this.sourceCounts.set(name, partitions.length);
    };
    await Promise.all([...topology.subtopologies.flatMap(inputTopicsOf), ...sinkTopics].map(load));
  }

  /** Returns the id of an input or repartition topic. */
  topicId(topic: string): string {
    return this.#context.cluster.metadata.topic(topic)?.topicId ?? this.#topics.get(topic)?.topicId ?? '';
  }

  partitionCount(topic: string): number {
    const current = this.#context.cluster.metadata.topic(topic)?.partitions.length ?? 0;
    return Math.max(current, this.#topics.get(topic)?.partitions ?? 0);
  }

  /** Returns the offset below which the results of a partition's records are committed. */
  committedOffset(topic: string, partition: number): number {
    const local = this.#localInput(topic, partition);
    if (local) return local.committedOffset;
    this.#isAwaited = true;
    return this.#remote(topic, partition)?.offset ?? 0;
  }

  /** True if all tasks that read a topic have committed a refresh, in a version that has this store. */
  hasRefreshed(topic: string, store: string): boolean {
    this.#isAwaited = true;
    for (let partition = 0; partition < this.partitionCount(topic); partition++) {
      const metadata = decodeMetadata(this.#remote(topic, partition)?.metadata ?? null);
      if (!metadata?.isRefreshed || !metadata.feeds?.has(hashOf(store))) return false;
    }
    return true;
  }

  /** Returns the time of the slowest peer of a source in one partition. */
  floorOf(peers: readonly Peer[], partition: number): number {
    const limiting = peers.filter(({ limitsLead }) => limitsLead);
    return combine(
      limiting.map((peer) => (peer.isRemote ? this.#ofAll(peer) : this.#ofOne(peer, partition, false))),
    ).floor;
  }

  /** Returns the time that a quiet partition of a source may adopt from its peers. */
  settledOf(peers: readonly Peer[], partition: number): number {
    this.#hasQuietInput ||= peers.some(({ leadsQuiet }) => leadsQuiet);
    return combine(
      peers.map((peer) => (peer.leadsQuiet ? this.#ofAll(peer) : this.#ofOne(peer, partition, false))),
    ).settled;
  }

  /** Returns the commit time that every task of a consistent application has reached. */
  slowestCommitTime(): number {
    if (this.#slowestCommitTime !== undefined) return this.#slowestCommitTime;
    let slowest = NEVER;
    for (const topic of this.#context.topology.subtopologies.flatMap(inputTopicsOf))
      for (let partition = 0; partition < this.partitionCount(topic); partition++) {
        const time =
          this.#localInput(topic, partition)?.time?.cuts?.time ??
          savedCommitTimeOf(savedTimeOf(this.#remote(topic, partition)?.metadata)?.clocks);
        slowest = Math.min(slowest, time);
      }
    this.#slowestCommitTime = slowest;
    return slowest;
  }

  /** Makes the next lookup come soon, because a task is paused until another one advances. */
  expectProgress(): void {
    this.#isAwaited = true;
  }

  /** Starts a turn of all tasks, and a lookup if one is due. */
  refresh(): void {
    const { cluster, settings, topology, telemetry } = this.#context;
    this.#reports.clear();
    this.#slowestCommitTime = undefined;
    const nowMs = cluster.runtime.realTime.clock.monotonicMs();
    const isDue = nowMs >= this.#lookedUpAtMs + (this.#isAwaited ? INTERVAL_MS.waiting : this.#intervalMs);
    if (this.#isLookingUp || !isDue || !(topology.hasWatermarks || this.#isAwaited || this.#hasQuietInput))
      return;
    this.#hasQuietInput = false;
    this.#isLookingUp = true;
    this.#isAwaited = false;
    fetchCommitted(cluster, settings.applicationId, null, undefined, false)
      .then((committed) => this.#apply(committed, nowMs))
      .catch((error: unknown) => {
        this.#intervalMs = INTERVAL_MS.changing;
        if (!isRecoverable(error)) return this.#signals.fail(error);
        telemetry.info({ reason: reasonOf(error) }, 'The progress of other tasks could not be read');
      })
      .finally(() => {
        this.#isLookingUp = false;
        this.#lookedUpAtMs = cluster.runtime.realTime.clock.monotonicMs();
      });
  }

  #apply(committed: Committed, nowMs: number): void {
    const hasChanged = [...committed].some(([key, { offset, metadata }]) => {
      const before = this.#committed.get(key);
      return before?.offset !== offset || before.metadata !== metadata;
    });
    this.#committed = committed;
    this.#intervalMs = hasChanged ? INTERVAL_MS.changing : INTERVAL_MS.quiet;
    const olderOwners = this.#context.topology.subtopologies.flatMap(inputTopicsOf).flatMap((topic) =>
      Array.from({ length: this.partitionCount(topic) }, (_, partition) => {
        const metadata = this.#localInput(topic, partition) ? null : this.#remote(topic, partition)?.metadata;
        return savedTimeOf(metadata) ? [] : (decodeMetadata(metadata ?? null)?.owner ?? []);
      }).flat(),
    );
    this.maySendWatermarks = olderOwners.length === 0;
    this.#olderReleaseSinceMs = this.maySendWatermarks ? NEVER : Math.min(this.#olderReleaseSinceMs, nowMs);
    this.hasOlderRelease = olderOwners.some(Boolean) && nowMs >= this.#olderReleaseSinceMs + OLDER_RELEASE_MS;
    if (this.hasOlderRelease)
      this.#context.telemetry.warn(
        {},
        'An instance of a build before 1.0.0 sends no watermarks, so a backlog can make records late. Upgrade all instances',
      );
    if (hasChanged) this.#signals.wake();
  }

  #remote(topic: string, partition: number): ReturnType<Committed['get']> {
    return this.#committed.get(keyOf(this.#topics.get(topic)?.topicId ?? '', partition));
  }

  #ofAll(peer: Peer): ClockReport {
    const id = `${peer.reader} ${peer.topic}`;
    const report =
      this.#reports.get(id) ??
      combine(Array.from({ length: this.partitionCount(peer.topic) }, (_, i) => this.#ofOne(peer, i, true)));
    this.#reports.set(id, report);
    return report;
  }

  #ofOne({ topic, reader }: Peer, partition: number, isRemote: boolean): ClockReport {
    const local = this.#localInput(topic, partition)?.time?.sources[reader]?.clock;
    if (local) return local;
    if (!isRemote || this.hasOlderRelease) return combine([]);
    return SourceClock.reportOf(
      savedClockOf(savedTimeOf(this.#remote(topic, partition)?.metadata)?.clocks, reader),
    );
  }
}

const combine = (reports: readonly ClockReport[]): ClockReport => ({
  floor: reports.reduce((lowest, { floor }) => Math.min(lowest, floor), NEVER),
  settled: reports.reduce((highest, { settled }) => Math.max(highest, settled), UNKNOWN),
});
