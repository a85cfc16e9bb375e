/** The committed state of an instance. It outlives aborted transactions and changes of a task's role. */

import type { TopicPartition } from '../../core/client/topic-partition.ts';
import type { OffsetGaps } from '../../core/protocol/recovery/offset-gaps.ts';
import { MemoryBackend, MemoryBudget, type StoreBackend } from '../state/backend.ts';
import type { Subtopology } from '../topology/types.ts';
import { taskIdOf } from './member.ts';

/** A revoked task's state is kept for this long, because the task often returns, for example as a standby. */
const UNASSIGNED_MS = { memory: 60_000, disk: 600_000 };

/** How much of a changelog a store contains. It may contain more, because applying a record again is harmless. */
export interface Checkpoint {
  topicId: string;
  /** The offset of the next record to apply. */
  offset: number;
  /** The wall-clock time at which the store was last empty or up to date. */
  currentAtMs: number;
  /** An offset after the last record that has changed the store. Transaction markers may follow it. */
  changedBelow?: number;
  /** The wall-clock time at which `offset` was last set. */
  advancedAtMs?: number;
}

export interface LocalStore extends StoreBackend {
  /** The checkpoint that a previous process saved. */
  readonly saved?: Checkpoint | undefined;
  /** Set once the files of the store have proved corrupt. It is then unusable until `clear`. */
  readonly corruption?: Error | undefined;
  clear(): void;
  /** Notes a checkpoint, which the store saves atomically with the preceding writes. */
  save?(checkpoint: Checkpoint, wallMs: number): void;
  flush?(): void;
}

interface DiskUsage {
  readonly directory: string;
  readonly bytes: number;
  freeBytes(): Promise<number>;
}

export interface OpenStorage {
  /** Why saved stores were discarded. */
  readonly problems?: readonly unknown[] | undefined;
  readonly usage?: (() => DiskUsage) | undefined;
  /** Lists the partitions of a store that earlier processes have saved. */
  partitionsOf(name: string): number[];
  store(name: string, partition: number): LocalStore;
  close(): Promise<void>;
}

/** A place for state. Create one with `onDisk()`, `inMemory()` or `lmdb()`. */
export interface StateStorage {
  /** @internal */
  open(applicationId: string, wallMs: number): Promise<OpenStorage | undefined>;
}

/** The local copy of one partition of a changelog or global table. */
export class Replica implements TopicPartition {
  readonly name: string;
  readonly topic: string;
  readonly partition: number;
  readonly store: LocalStore;
  readonly checkpoint: Checkpoint;
  /** The last known end of the partition. */
  endOffset: number | undefined;
  /** The offsets that a failover has skipped. */
  gaps: OffsetGaps;

  constructor(name: string, { topic, partition }: TopicPartition, store: LocalStore) {
    this.name = name;
    this.topic = topic;
    this.partition = partition;
    this.store = store;
    this.checkpoint = { topicId: '', offset: 0, currentAtMs: 0, ...store.saved };
  }

  advance(offset: number, endOffset: number, wallMs: number): void {
    this.checkpoint.offset = offset;
    this.checkpoint.advancedAtMs = wallMs;
    this.endOffset = Math.max(offset, endOffset);
    if (offset >= endOffset) this.checkpoint.currentAtMs = wallMs;
    this.store.save?.(this.checkpoint, wallMs);
  }

  /** Empties the store, so that it is rebuilt from the start of its topic. */
  clear(): void {
    this.store.clear();
    this.checkpoint.topicId = '';
    this.checkpoint.offset = 0;
    this.checkpoint.changedBelow = 0;
    this.endOffset = undefined;
  }
}

interface TaskState {
  readonly subtopologyId: string;
  readonly partition: number;
  readonly replicas: readonly Replica[];
  unassignedAtMs: number;
}

export class LocalState {
  readonly budget: MemoryBudget;
  readonly tasks = new Map<string, TaskState>();
  /** The replicas of each global table by partition. They share one store, which is always in memory. */
  readonly globals = new Map<string, Replica[]>();
  #storage: OpenStorage | undefined;
  readonly #bytesMax: number;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.budget = new MemoryBudget(bytesMax);
  }

  /** Opens the saved tasks, so that their offsets are reported and the coordinator can return them to this instance. */
  useStorage(storage: OpenStorage, subtopologies: readonly Subtopology[]): void {
    this.#storage = storage;
    for (const subtopology of subtopologies)
      for (const partition of subtopology.stores.flatMap(({ name }) => storage.partitionsOf(name)))
        this.open(subtopology, partition);
  }

  diskUsage(): DiskUsage | undefined {
    return this.#storage?.usage?.();
  }

  /** Returns the replicas of a task, in the order of its subtopology's stores. */
  open({ id: subtopologyId, stores }: Subtopology, partition: number): readonly Replica[] {
    const id = taskIdOf(subtopologyId, partition);
    const replicas =
      this.tasks.get(id)?.replicas ??
      stores.map(({ name, changelog }) => {
        const store = this.#storage?.store(name, partition) ?? new MemoryBackend(name, this.budget);
        return new Replica(name, { topic: changelog.name, partition }, store);
      });
    for (const replica of replicas) if (replica.store.corruption) replica.clear();
    this.tasks.set(id, { subtopologyId, partition, replicas, unassignedAtMs: Number.POSITIVE_INFINITY });
    return replicas;
  }

  openGlobal(name: string, topic: string, partitions: number): readonly Replica[] {
    const replicas = this.globals.get(name) ?? [];
    const store = replicas[0]?.store ?? new MemoryBackend(name, this.budget);
    while (replicas.length < partitions)
      replicas.push(new Replica(name, { topic, partition: replicas.length }, store));
    this.globals.set(name, replicas);
    return replicas;
  }

  /** Empties a replica. For a global table, that affects all partitions. */
  invalidate(replica: Replica): void {
    replica.clear();
    this.globals.delete(replica.name);
  }

  invalidateAll(): void {
    for (const { replicas } of this.tasks.values()) for (const replica of replicas) replica.clear();
    for (const [replica] of this.globals.values()) this.invalidate(replica);
  }

  /** Deletes the state of tasks that have been unassigned for some time. */
  sweep(assigned: ReadonlyMap<string, unknown>, nowMs: number): void {
    for (const [id, task] of this.tasks)
      if (!assigned.has(id)) task.unassignedAtMs = Math.min(task.unassignedAtMs, nowMs);
    this.#deleteUnassigned(nowMs - UNASSIGNED_MS[this.#storage ? 'disk' : 'memory']);
  }

  /** @throws StateLimitError if the assigned tasks alone exceed the memory limit */
  checkBudget(): void {
    // Tasks check the budget too, so unassigned state must go well before the limit is reached.
    if (!this.#storage && this.budget.usedBytes > this.#bytesMax / 2)
      this.#deleteUnassigned(Number.POSITIVE_INFINITY);
    this.budget.check();
  }

  async close(): Promise<void> {
    try {
      for (const { replicas } of this.tasks.values()) for (const { store } of replicas) store.flush?.();
    } finally {
      this.tasks.clear();
      this.globals.clear();
      await this.#storage?.close();
    }
  }

  #deleteUnassigned(beforeMs: number): void {
    for (const [id, { replicas, unassignedAtMs }] of this.tasks) {
      if (unassignedAtMs >= beforeMs) continue;
      for (const replica of replicas) replica.clear();
      this.tasks.delete(id);
    }
  }
}
