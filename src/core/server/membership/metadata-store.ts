import type { MetadataImage } from '../../cluster/metadata/image.ts';
import { featureLevelIn } from '../../cluster/metadata/records.ts';
import { decodeSnapshot, encodeSnapshot, snapshotLevel } from '../../cluster/metadata/snapshot.ts';
import { tooOld } from '../../cluster/raft/errors.ts';

/** A callback that receives the old and the new metadata image after each change. Both images are immutable. */
export type ImageListener = (before: MetadataImage, after: MetadataImage) => void;

interface Entry {
  readonly index: number;
  readonly payload: Uint8Array;
}

/**
 * The state machine behind the metadata log. It folds committed entries into the image and calls its
 * listeners in the order in which they subscribed.
 */
export class MetadataStore {
  readonly #protocolVersion: number;
  readonly #empty: MetadataImage;
  #image: MetadataImage;
  readonly #listeners: ImageListener[] = [];

  /**
   * @param catalogueVersion The highest feature level that this node can read. The store throws instead of
   * applying records of a higher level.
   * @param empty The image before the first entry, whose format decides which records the store can read.
   */
  constructor(catalogueVersion: number, empty: MetadataImage) {
    this.#empty = empty;
    this.#image = empty;
    this.#protocolVersion = catalogueVersion;
  }

  get image(): MetadataImage {
    return this.#image;
  }

  subscribe(listener: ImageListener): void {
    this.#listeners.push(listener);
  }

  /**
   * Applies committed metadata log entries in order. An empty payload is the no-op entry with which a Raft
   * leader starts its epoch.
   */
  apply(entries: readonly Entry[]): void {
    let image = this.#image;
    for (const { index, payload } of entries) {
      image = image.apply(this.#empty.format.decode(payload), index);
      this.#mustRead(image.featureLevel);
    }
    this.#publish(image);
  }

  featureLevel(): number {
    return this.#image.featureLevel;
  }

  /**
   * Checks that this node supports the feature level of metadata log entries that are not yet committed.
   * @throws RaftError CATALOGUE_TOO_OLD if they hold records that this node cannot read
   */
  check(entries: readonly Entry[]): void {
    for (const { payload } of entries) this.#mustRead(featureLevelIn(this.#empty.format.decode(payload)));
  }

  snapshot(): Iterable<Uint8Array> {
    return encodeSnapshot(this.#image);
  }

  restore(index: number, bytes: Uint8Array): void {
    this.#mustRead(bytes.length === 0 ? undefined : snapshotLevel(bytes, this.#empty.format));
    this.#publish(bytes.length === 0 ? this.#empty : decodeSnapshot(bytes, index, this.#empty));
  }

  #mustRead(level: number | undefined): void {
    if (level !== undefined && level > this.#protocolVersion) throw tooOld(this.#protocolVersion);
  }

  #publish(after: MetadataImage): void {
    const before = this.#image;
    this.#image = after;
    for (const listener of this.#listeners) listener(before, after);
  }
}
