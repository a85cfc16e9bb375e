/**
 * The jobs of one kind in a tree store: a row for each, indexes that are derived from the rows, and a cache of job
 * objects. A job has one object at a time. It may be kept across `trim` only while it is pinned.
 */

import { assert } from '../../../core/platform/assert.ts';
import { isSameKey, type Key } from '../../trees/keys.ts';
import type { Tree } from '../../trees/tree.ts';
import type { Trees } from '../../trees/tree-store.ts';

/** The fields that `Rows` keeps in a job. */
export interface Row {
  /** The job's key in each index. It is undefined unless this object represents a stored job. */
  indexKeys: (Key | undefined)[] | undefined;
  /** The memory that is charged for the object. */
  bytes: number;
  isChargedAsRunning: boolean;
  readonly state: string;
  readonly sizeBytes: number;
}

export interface RowKind<Job, Index extends string> {
  readonly name: string;
  /** Returns the text by which the job is found. It is the value of its index entries. */
  keyOf(job: Job): string;
  encode(job: Job): Uint8Array;
  decode(key: string, bytes: Uint8Array): Job;
  /** Each returns a unique key that depends only on encoded fields, or undefined to omit the job. */
  readonly indexes: Readonly<Record<Index, (job: Job) => Key | undefined>>;
}

export class Rows<Job extends Row, Index extends string> {
  readonly indexes: Readonly<Record<Index, Tree>>;
  /** The memory of the job objects, and the part of it that running jobs have. */
  bytes = 0;
  runningBytes = 0;
  readonly #kind: RowKind<Job, Index>;
  readonly #onRead: (job: Job) => void;
  readonly #rows: Tree;
  readonly #indexes: readonly { readonly tree: Tree; readonly keyOf: (job: Job) => Key | undefined }[];
  /** Oldest first. */
  readonly #cached = new Map<string, Job>();
  /** The jobs that `trim` had to keep, so that it need not examine them each time. */
  readonly #pinned = new Map<string, Job>();
  #pinnedBytes = 0;

  /** `onRead` sets the fields of a job that are not stored. */
  constructor(trees: Trees, kind: RowKind<Job, Index>, onRead: (job: Job) => void) {
    const names = Object.keys(kind.indexes) as Index[];
    this.indexes = Object.fromEntries(
      names.map((name) => [name, trees.tree(`${kind.name}.${name}`)]),
    ) as Record<Index, Tree>;
    this.#indexes = names.map((name) => ({ tree: this.indexes[name], keyOf: kind.indexes[name] }));
    this.#rows = trees.tree(kind.name);
    this.#kind = kind;
    this.#onRead = onRead;
  }

  /** The jobs that have an object. */
  cached(): Job[] {
    return [...this.#pinned.values(), ...this.#cached.values()];
  }

  has(key: string): boolean {
    return this.#objectOf(key) !== undefined || this.#rows.has([key]);
  }

  get(key: string): Job | undefined {
    const known = this.#objectOf(key);
    const bytes = known ? undefined : this.#rows.view([key]);
    if (!bytes) return known;
    const job = this.#kind.decode(key, bytes);
    job.indexKeys = this.#indexes.map(({ keyOf }) => keyOf(job));
    this.#cached.set(key, job);
    this.#charge(job, job.sizeBytes);
    this.#onRead(job);
    return job;
  }

  /** Returns the job of an index entry. */
  require(key: string): Job {
    const job = this.get(key);
    assert(job, 'an index names only stored jobs');
    return job;
  }

  /** Updates the indexes after a change, or for a new job. `put` must follow before the next `trim`. */
  index(job: Job): void {
    const key = this.#kind.keyOf(job);
    this.#unpin(key);
    assert(this.#cached.get(key) === (job.indexKeys && job), 'a job has one object');
    if (!job.indexKeys) this.#cached.set(key, job);
    job.indexKeys ??= new Array(this.#indexes.length);
    let at = 0;
    for (const { tree, keyOf } of this.#indexes) {
      const before = job.indexKeys[at++];
      const after = keyOf(job);
      if (isSameKey(before, after)) continue;
      if (before) assert(tree.delete(before), 'an index has the key of its job');
      if (after) assert(tree.set(after, key), 'the keys of an index are unique');
      job.indexKeys[at - 1] = after;
    }
  }

  put(job: Job): void {
    this.index(job);
    this.#rows.set([this.#kind.keyOf(job)], this.#kind.encode(job));
    this.#charge(job, job.sizeBytes);
  }

  /** Stores a new object in place of the job's current one. */
  replace(previous: Job | undefined, job: Job): void {
    if (previous) {
      this.#forget(previous);
      job.indexKeys = previous.indexKeys;
      this.#cached.set(this.#kind.keyOf(job), job);
    }
    this.put(job);
  }

  delete(job: Job): void {
    this.#forget(job);
    let at = 0;
    for (const { tree } of this.#indexes) {
      const key = job.indexKeys?.[at++];
      if (key) assert(tree.delete(key), 'an index has the key of its job');
    }
    job.indexKeys = undefined;
    this.#rows.delete([this.#kind.keyOf(job)]);
  }

  /** Evicts the oldest objects if those that are not pinned exceed the limit. */
  trim(bytesMax: number, isPinned: (job: Job) => boolean): void {
    if (this.bytes - this.#pinnedBytes <= bytesMax) return;
    for (const [key, job] of this.#cached) {
      // A new iterator must skip the deleted entries, so each one evicts many jobs.
      if (this.bytes - this.#pinnedBytes <= bytesMax / 2) return;
      this.#cached.delete(key);
      if (isPinned(job)) {
        this.#pinned.set(key, job);
        this.#pinnedBytes += job.bytes;
      } else this.#charge(job, 0);
    }
  }

  /** Evicts the jobs whose pin has ended without a change. */
  release(isPinned: (job: Job) => boolean): void {
    for (const job of this.#pinned.values()) if (!isPinned(job)) this.#forget(job);
  }

  #objectOf(key: string): Job | undefined {
    return this.#cached.get(key) ?? this.#pinned.get(key);
  }

  #unpin(key: string): void {
    const job = this.#pinned.get(key);
    if (!job) return;
    this.#pinned.delete(key);
    this.#pinnedBytes -= job.bytes;
    this.#cached.set(key, job);
  }

  #forget(job: Job): void {
    const key = this.#kind.keyOf(job);
    this.#unpin(key);
    assert(this.#cached.get(key) === job, 'a job has one object');
    this.#cached.delete(key);
    this.#charge(job, 0);
  }

  #charge(job: Job, bytes: number): void {
    this.bytes += bytes - job.bytes;
    if (job.isChargedAsRunning) this.runningBytes -= job.bytes;
    job.isChargedAsRunning = job.state === 'running';
    if (job.isChargedAsRunning) this.runningBytes += bytes;
    job.bytes = bytes;
  }
}
