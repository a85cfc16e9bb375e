import { GrowableBytes } from '../../src/core/platform/disk/growable-bytes.ts';
import type { Prng } from './prng.ts';

/** The probabilities that a power loss keeps or tears an unsynced change. Otherwise the change is lost. */
export interface Survival {
  readonly kept: number;
  readonly torn: number;
}

/** A torn write keeps either an arbitrary prefix or any subset of its sectors. */
const SECTOR_BYTES = 512;

/** The contents of a file on durable storage. */
export interface DurableFile {
  readonly length: number;
  read(position: number, length: number): Uint8Array;
}

type Change =
  | {
      readonly kind: 'write';
      readonly id: number;
      readonly position: number;
      readonly bytes: Uint8Array;
      readonly isExtending: boolean;
    }
  | { readonly kind: 'truncate'; readonly id: number; readonly length: number };

/** The original bytes of the corrupted ranges, kept so that they can be restored. */
interface Corruption {
  pieces: readonly { readonly position: number; readonly original: Uint8Array }[];
}

/**
 * A simulated file with a page cache image, a durable image and a list of unsynced changes. A sync applies
 * earlier changes to the durable image. A power loss resets the cache to the durable image.
 */
export class SimFile {
  readonly kind = 'file';
  readonly #cache = new GrowableBytes();
  readonly #durable = new GrowableBytes();
  readonly #corruptions = new Set<Corruption>();
  #unsynced: Change[] = [];
  /** Set while fsync is lying. Holds the truly durable bytes and the changes falsely reported as synced. */
  #lie: { readonly durableBytes: Uint8Array; readonly claimed: Change[] } | undefined;
  #nextChangeId = 1;

  get length(): number {
    return this.#cache.length;
  }

  get durable(): DurableFile {
    return this.#durable;
  }

  /** Identifies the newest change, so that a sync covers what came before it and no more. */
  get lastChangeId(): number {
    return this.#nextChangeId - 1;
  }

  read(position: number, length: number): Uint8Array {
    return this.#cache.read(position, length);
  }

  write(position: number, bytes: Uint8Array): void {
    this.#isReplaced(position, position + bytes.length);
    const isExtending = position + bytes.length > this.#cache.length;
    this.#cache.write(position, bytes);
    this.#unsynced.push({ kind: 'write', id: this.#takeId(), position, bytes, isExtending });
  }

  truncate(length: number): void {
    this.#isReplaced(length, Number.POSITIVE_INFINITY);
    this.#cache.truncate(length);
    this.#unsynced.push({ kind: 'truncate', id: this.#takeId(), length });
  }

  /** Makes all changes up to `lastChangeId` durable. */
  sync(lastChangeId: number): void {
    this.#settle(lastChangeId, (change) => {
      apply(this.#durable, change);
      // The new file size is stored too, even if a failed sync has lost an earlier truncation.
      if (change.kind === 'write' && change.isExtending)
        this.#durable.truncate(change.position + change.bytes.length);
      this.#lie?.claimed.push(change);
    });
  }

  /**
   * Makes syncs report success without persisting. `expose` then loses the changes, while `endLie` keeps
   * them.
   */
  beginLie(): void {
    this.#lie ??= { durableBytes: this.#durable.read(0, this.#durable.length), claimed: [] };
  }

  endLie(): void {
    this.#lie = undefined;
  }

  /**
   * Undoes the syncs since `beginLie`, just before a power loss. The length is kept, because file systems
   * record it first. Lost bytes become zeros, since no checksum could detect stale but valid data. Returns a
   * function that restores the bytes.
   */
  expose(random: Prng, survival: Survival): () => void {
    if (!this.#lie) return () => {};
    const { durableBytes, claimed } = this.#lie;
    this.#lie = undefined;
    const promised = this.#durable.read(0, this.#durable.length);
    this.#durable.truncate(0);
    this.#durable.write(0, durableBytes);
    for (const change of claimed)
      if (change.kind === 'write') this.#durable.write(change.position, new Uint8Array(change.bytes.length));
    for (const change of claimed) this.#applyByChance(change, random, survival);
    this.#durable.truncate(promised.length);
    return this.#trackCorruption(differences(promised, this.#durable.read(0, this.#durable.length)));
  }

  /**
   * Simulates a failed fsync. The kernel marks the pages clean, so no later sync writes them. They stay in
   * the cache, and a random part of them is durable.
   */
  failSync(lastChangeId: number, random: Prng, survival: Survival): void {
    this.#settle(lastChangeId, (change) => this.#applyByChance(change, random, survival));
  }

  powerLoss(random: Prng, survival: Survival): void {
    this.#settle(Number.POSITIVE_INFINITY, (change) => this.#applyByChance(change, random, survival));
    this.#cache.truncate(0);
    this.#cache.write(0, this.#durable.read(0, this.#durable.length));
    this.#cache.truncate(this.#durable.length);
  }

  /**
   * Silently overwrites bytes. The returned function restores those that were not rewritten or truncated
   * since.
   */
  corrupt(position: number, bytes: Uint8Array): () => void {
    const pieces = [{ position, original: this.#cache.read(position, bytes.length) }];
    this.#overwrite(position, bytes);
    return this.#trackCorruption(pieces);
  }

  #trackCorruption(pieces: Corruption['pieces']): () => void {
    const corruption: Corruption = { pieces };
    this.#corruptions.add(corruption);
    return () => {
      if (!this.#corruptions.delete(corruption)) return;
      for (const { position: at, original } of corruption.pieces) this.#overwrite(at, original);
    };
  }

  #overwrite(position: number, bytes: Uint8Array): void {
    for (const image of [this.#cache, this.#durable])
      image.write(position, bytes.subarray(0, Math.max(0, image.length - position)));
  }

  /** Stops tracking corruption between `start` and `end`, because that range was rewritten. */
  #isReplaced(start: number, end: number): void {
    for (const corruption of this.#corruptions) {
      corruption.pieces = corruption.pieces.flatMap(({ position, original }) => {
        const before = original.subarray(0, Math.max(0, start - position));
        const behind = original.subarray(Math.max(0, Math.min(original.length, end - position)));
        return [
          { position, original: before },
          { position: position + original.length - behind.length, original: behind },
        ].filter((piece) => piece.original.length > 0);
      });
    }
  }

  #takeId(): number {
    this.#nextChangeId += 1;
    return this.#nextChangeId - 1;
  }

  #settle(lastChangeId: number, settle: (change: Change) => void): void {
    const changes = this.#unsynced;
    this.#unsynced = changes.filter(({ id }) => id > lastChangeId);
    for (const change of changes) {
      if (change.id <= lastChangeId) settle(change);
    }
  }

  #applyByChance(change: Change, random: Prng, survival: Survival): void {
    const fate = random.float();
    if (fate < survival.kept) {
      apply(this.#durable, change);
    } else if (fate < survival.kept + survival.torn && change.kind === 'write') {
      for (const piece of tear(change.position, change.bytes, random))
        apply(this.#durable, { ...change, ...piece });
    }
  }
}

function apply(image: GrowableBytes, change: Change): void {
  if (change.kind === 'write') image.write(change.position, change.bytes);
  else image.truncate(change.length);
}

/** Returns the ranges of `one` that differ from `other`, up to the shorter length. */
function differences(one: Uint8Array, other: Uint8Array): Corruption['pieces'] {
  const pieces: { position: number; original: Uint8Array }[] = [];
  const length = Math.min(one.length, other.length);
  for (let start = 0; start < length; start += 1) {
    let end = start;
    while (end < length && one[end] !== other[end]) end += 1;
    if (end > start) pieces.push({ position: start, original: one.slice(start, end) });
    start = end;
  }
  return pieces;
}

/** Returns the pieces of a torn write that survive. */
function tear(
  position: number,
  bytes: Uint8Array,
  random: Prng,
): { readonly position: number; readonly bytes: Uint8Array }[] {
  if (random.chance(0.5)) return [{ position, bytes: bytes.subarray(0, random.between(0, bytes.length)) }];
  const pieces: { position: number; bytes: Uint8Array }[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = Math.min(bytes.length, start + SECTOR_BYTES - ((position + start) % SECTOR_BYTES));
    if (random.chance(0.5)) pieces.push({ position: position + start, bytes: bytes.subarray(start, end) });
    start = end;
  }
  return pieces;
}
