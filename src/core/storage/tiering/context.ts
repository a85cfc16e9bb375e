/** What the parts of tiered storage share on one node: the object store, the metadata and error reporting. */

import { ALL_BROKERS, brokerConfigIn, STORE_OWNER } from '../../cluster/metadata/broker-configs.ts';
import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { inOrder } from '../../cluster/metadata/in-order.ts';
import { hasRemoteData, remoteLogIn, successorId } from '../../cluster/metadata/sections/remote-logs.ts';
import { asError } from '../../platform/as-error.ts';
import { InvariantError } from '../../platform/assert.ts';
import type { Erasure } from '../../platform/erasure.ts';
import type { Platform } from '../../platform/ports.ts';
import { Pause } from '../../platform/time/pause.ts';
import { forEachConcurrently } from '../../platform/worker-pool.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import type {
  AlterRemoteLogRequest,
  AlterRemoteLogResponse,
} from '../../protocol/messages/alter-remote-log.ts';
import { isStoreError, type ObjectStore, ObjectStoreError } from '../object-store/object-store.ts';
import { Manifests } from './manifests.ts';
import { TIERING_METRICS } from './metrics.ts';
import { nameOf, newObjectId, prefixOf } from './object-names.ts';
import type { RemoteReader } from './read/remote-reader.ts';

/** The node's services on which tiered storage depends. */
export interface TieringHost extends Pick<Platform, 'clock' | 'timers' | 'random' | 'logger' | 'crash'> {
  readonly meter?: Platform['meter'] | undefined;
  readonly nodeId: number;
  readonly erasure?: Erasure | undefined;
  /** Undefined on a node without an object store. */
  readonly remote:
    | {
        readonly store: ObjectStore;
        readonly reader: RemoteReader;
        /** Tells stores apart whose locations are equal, by the endpoint. Defaults to the location. */
        readonly address?: string | undefined;
      }
    | undefined;
  readonly limits: {
    readonly retentionCheckMs: number;
    readonly tieredUploadIntervalMs: number;
    readonly tieredUploadsMax: number;
    readonly tieredSweepIntervalMs: number;
  };
  /** Returns the committed metadata. */
  image(): MetadataImage;
  clusterId(): string;
  /** Returns the voters' addresses if the data directory was moved or copied from other addresses. */
  relocatedTo(): readonly string[] | undefined;
  /** Sends one request to the controller. */
  alterRemoteLog(request: AlterRemoteLogRequest): Promise<AlterRemoteLogResponse>;
}

type Remote = NonNullable<TieringHost['remote']> & { readonly manifests: Manifests };

const FAILURES = {
  upload: 'Could not upload to tiered storage; keeping the records on the local disk and retrying',
  retention: 'Could not apply retention to tiered storage; retrying',
  sweep: 'Could not delete unused objects from tiered storage; retrying',
  claim: 'Could not check whether a copy of this cluster uses its tiered storage; retrying',
  lookup: 'Could not look up a segment in tiered storage',
};
const WARNING_INTERVAL_MS = 10_000;
const MARKER_BYTES_MAX = 8192;
const CONCURRENT_CHECKS = 16;

export class TieringContext {
  readonly host: TieringHost;
  readonly #remote: Remote | undefined;
  readonly #stop = new AbortController();
  /** The waits in progress, each with the metadata index that ends it early. */
  readonly #waits = new Map<Pause, number>();
  readonly #quietUntilMs = new Map<string, number>();
  #newStoreId: string | undefined;
  #isBound = false;

  constructor(host: TieringHost) {
    this.host = host;
    this.#remote = host.remote && {
      ...host.remote,
      manifests: new Manifests(host.remote.store, this.signal),
    };
    // Prometheus misses the first increase of a series that does not start at 0.
    if (host.remote)
      for (const name of Object.keys(FAILURES)) host.meter?.counter(TIERING_METRICS.errors, name);
  }

  /** Aborted when the node stops. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** The object store and its readers. Throws `ObjectStoreError` if the node has no store. */
  get remote(): Remote {
    if (this.#remote) return this.#remote;
    const message = `node ${this.host.nodeId} has no object store: set tieredStorage.url on every node`;
    throw new ObjectStoreError('denied', '', message);
  }

  /**
   * Throws unless this cluster may change the store. A copy of the data directories has the original's cluster
   * id, so each of the two would delete the other's objects.
   */
  checkOwner(): void {
    const addresses = this.host.relocatedTo();
    const owner = brokerConfigIn(this.host.image(), ALL_BROKERS, STORE_OWNER) ?? '';
    if (!addresses || addresses.includes(owner)) return;
    throw new ObjectStoreError(
      'denied',
      '',
      `this cluster has moved or is a copy, so it only reads from ${this.remote.store.location}; if the original ` +
        `no longer uses that store, set the cluster-wide broker config ${STORE_OWNER}=${addresses[0]}`,
    );
  }

  /** True until this process has seen that the committed marker names this node's store. */
  get mayHaveMoved(): boolean {
    return !this.#isBound && this.host.image().featureLevel >= FEATURE_LEVEL.tierOwnership;
  }

  /**
   * Returns the marker that the metadata names, or undefined if the store lacks it and the cluster has no remote
   * data. Throws if this node's store is not the one that holds the cluster's data.
   */
  async readMarker(image = this.host.image()): Promise<string | undefined> {
    if (image.remoteStoreId === '') return undefined;
    const marker = this.#markerOf(image.remoteStoreId);
    const range = { position: 0, length: MARKER_BYTES_MAX };
    try {
      return new TextDecoder().decode(await this.remote.store.get(marker, { range, signal: this.signal }));
    } catch (error) {
      if (!isStoreError(error, 'not-found')) throw error;
    }
    if (hasRemoteData(image)) throw this.#wrongStore(marker);
    return undefined;
  }

  /**
   * Checks this node's store, and returns the id with which to commit uploads. A cluster without remote data
   * accepts any store, and marks it. A store to which the objects were copied gets a new marker, so that the
   * former store, which has the same old marker, is rejected from then on.
   */
  async verifyStore(): Promise<string> {
    const { store, address = store.location } = this.remote;
    const image = this.host.image();
    const note = `Odradek recognizes its tiered storage by this object.\nLocation: ${address}\n`;
    const found = await this.readMarker(image);
    // Nodes may reach one store by different paths, so each process replaces the marker only once.
    if (found === note) this.#isBound = true;
    if (found !== undefined && !this.mayHaveMoved) return image.remoteStoreId;
    this.checkOwner();
    if (found !== undefined) await this.#checkCopied(image);
    this.#newStoreId ??= newObjectId(image.index, this.host.random);
    const id = found === undefined ? this.#newStoreId : successorId(this.#newStoreId, image.remoteStoreId);
    await store.put(this.#markerOf(id), new TextEncoder().encode(note), { signal: this.signal });
    return id;
  }

  /** Checks that the store has the last upload of every partition, which a copy that was made too early lacks. */
  async #checkCopied({ remoteLogs }: MetadataImage): Promise<void> {
    const newest = inOrder(remoteLogs).flatMap(([topicId, partitions]) =>
      inOrder(partitions).flatMap(([partition, { entries }]) =>
        entries.slice(-1).map((entry) => ({ topicId, partition, entry })),
      ),
    );
    await forEachConcurrently(newest, CONCURRENT_CHECKS, async ({ topicId, partition, entry }) => {
      const name = nameOf(prefixOf(this.host.clusterId(), topicId, partition), entry);
      try {
        await this.remote.store.get(name, { range: { position: 0, length: 1 }, signal: this.signal });
      } catch (error) {
        if (!isStoreError(error, 'not-found')) throw error;
        const { startOffset, entries } = remoteLogIn(this.host.image(), topicId, partition);
        if (entries.length > 0 && startOffset < entry.endOffset) throw this.#wrongStore(name);
      }
    });
  }

  #markerOf(storeId: string): string {
    return `${prefixOf(this.host.clusterId())}${storeId}.store`;
  }

  #wrongStore(missing: string): ObjectStoreError {
    return new ObjectStoreError(
      'denied',
      missing,
      `${this.remote.store.location} is not the store that holds this cluster's data, because it lacks ${missing}: ` +
        'give all nodes the same tieredStorage.url, and copy all objects before you change it',
    );
  }

  /** Waits until the time is over, the node stops, or the metadata image reaches `index`. */
  async wait(waitMs: number, index = Number.POSITIVE_INFINITY): Promise<void> {
    if (this.signal.aborted || this.host.image().index >= index) return;
    const pause = new Pause(this.host);
    this.#waits.set(pause, index);
    pause.extend(waitMs);
    await pause.over;
    this.#waits.delete(pause);
  }

  /** Ends the waits for the metadata up to `index`. */
  onApplied(index: number): void {
    for (const [pause, awaited] of this.#waits) if (awaited <= index) pause.end();
  }

  /** Exits the node if the error is a bug, which must not be retried like an outage of the store. */
  crashOnBug(error: unknown): void {
    if (error instanceof InvariantError) this.host.crash(error);
  }

  /** Counts a failure, and logs it unless the same operation failed a moment ago. */
  failed(operation: keyof typeof FAILURES, fields: object, error: unknown): void {
    this.crashOnBug(error);
    if (this.signal.aborted) return;
    const { meter, clock, logger } = this.host;
    meter?.counter(TIERING_METRICS.errors, operation).add();
    if (clock.monotonicMs() < (this.#quietUntilMs.get(operation) ?? Number.NEGATIVE_INFINITY)) return;
    this.#quietUntilMs.set(operation, clock.monotonicMs() + WARNING_INTERVAL_MS);
    logger.warn({ ...fields, reason: asError(error).message }, FAILURES[operation]);
  }

  /** Cancels all requests and waits. */
  close(): void {
    this.#stop.abort();
    this.onApplied(Number.POSITIVE_INFINITY);
    this.#remote?.reader.close();
    this.#remote?.store.close();
  }
}
