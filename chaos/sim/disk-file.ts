import { GrowableBytes } from '../../src/platform/disk/growable-bytes.ts';
import type { Prng } from './prng.ts';

/** The chances of unsynced changes at a power loss. The rest of the probability is `lost`. */
export interface Survival {
  readonly kept: number;
  readonly torn: number;
}

/** Disks write whole sectors: a torn write keeps a prefix to the byte, or any subset of its sectors. */
const SECTOR_BYTES = 512;

/** The part of a file that is on the platter. */
export interface DurableFile {
  readonly length: number;
  read(position: number, length: number): Uint8Array;
}

type Change =
  | { readonly kind: 'write'; readonly id: number; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: 'truncate'; readonly id: number; readonly length: number };

/** The bytes that lay where the disk gives back others now. */
interface Corruption {
  pieces: readonly { readonly position: number; readonly sound: Uint8Array }[];
}

/**
 * One file: what processes see (the page cache), what is on the platter, and the changes in between. A sync
 * carries the changes made before it over to the platter; a power loss makes the platter the truth.
 */
export class SimFile {
  readonly kind = 'file';
  readonly #cache = new GrowableBytes();
  readonly #platter = new GrowableBytes();
  readonly #damages = new Set<Corruption>();
  #unsynced: Change[] = [];
  /** While syncs of this file lie: what is on the platter in truth, and the changes that are said to be. */
  #lie: { readonly platter: Uint8Array; readonly claimed: Change[] } | undefined;
  #nextChangeId = 1;

  get length(): number {
    return this.#cache.length;
  }

  get durable(): DurableFile {
    return this.#platter;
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
    this.#cache.write(position, bytes);
    this.#unsynced.push({ kind: 'write', id: this.#takeId(), position, bytes });
  }

  truncate(length: number): void {
    this.#isReplaced(length, Number.POSITIVE_INFINITY);
    this.#cache.truncate(length);
    this.#unsynced.push({ kind: 'truncate', id: this.#takeId(), length });
  }

  /** Everything up to `lastChangeId` is durable now. */
  sync(lastChangeId: number): void {
    this.#settle(lastChangeId, (change) => {
      apply(this.#platter, change);
      this.#lie?.claimed.push(change);
    });
  }

  /** From now on syncs lie. Nobody can tell, until `expose` or `endLie`, which has everything written after all. */
  beginLie(): void {
    this.#lie ??= { platter: this.#platter.read(0, this.#platter.length), claimed: [] };
  }

  endLie(): void {
    this.#lie = undefined;
  }

  /**
   * Undoes the syncs since the lie began, but for the length, which file systems note first. So missing bytes are zeros, also
   * where older ones lay, since no checksum tells old bytes from the right ones. A power loss follows. The returned function
   * gives the bytes back, as that of `damage` does.
   */
  expose(random: Prng, survival: Survival): () => void {
    if (!this.#lie) return () => {};
    const { platter, claimed } = this.#lie;
    this.#lie = undefined;
    const promised = this.#platter.read(0, this.#platter.length);
    this.#platter.truncate(0);
    this.#platter.write(0, platter);
    for (const change of claimed)
      if (change.kind === 'write') this.#platter.write(change.position, new Uint8Array(change.bytes.length));
    for (const change of claimed) this.#applyByChance(change, random, survival);
    this.#platter.truncate(promised.length);
    return this.#damaged(differences(promised, this.#platter.read(0, this.#platter.length)));
  }

  /**
   * A sync that failed: the kernel marks the pages clean, so no later sync writes them. The cache still shows them;
   * what reached the platter is anyone's guess.
   */
  failSync(lastChangeId: number, random: Prng, survival: Survival): void {
    this.#settle(lastChangeId, (change) => this.#applyByChance(change, random, survival));
  }

  powerLoss(random: Prng, survival: Survival): void {
    this.#settle(Number.POSITIVE_INFINITY, (change) => this.#applyByChance(change, random, survival));
    this.#cache.truncate(0);
    this.#cache.write(0, this.#platter.read(0, this.#platter.length));
    this.#cache.truncate(this.#platter.length);
  }

  /**
   * Puts other bytes in the place of some, behind everybody's back. The function returned puts back what was there, where
   * nothing was written or cut off since.
   */
  damage(position: number, bytes: Uint8Array): () => void {
    const pieces = [{ position, sound: this.#cache.read(position, bytes.length) }];
    this.#overwrite(position, bytes);
    return this.#damaged(pieces);
  }

  #damaged(pieces: Corruption['pieces']): () => void {
    const damage: Corruption = { pieces };
    this.#damages.add(damage);
    return () => {
      if (!this.#damages.delete(damage)) return;
      for (const { position: at, sound } of damage.pieces) this.#overwrite(at, sound);
    };
  }

  #overwrite(position: number, bytes: Uint8Array): void {
    for (const image of [this.#cache, this.#platter])
      image.write(position, bytes.subarray(0, Math.max(0, image.length - position)));
  }

  /** Forgets the damage from `start` to `end`, since other bytes are there now. */
  #isReplaced(start: number, end: number): void {
    for (const damage of this.#damages) {
      damage.pieces = damage.pieces.flatMap(({ position, sound }) => {
        const before = sound.subarray(0, Math.max(0, start - position));
        const behind = sound.subarray(Math.max(0, Math.min(sound.length, end - position)));
        return [
          { position, sound: before },
          { position: position + sound.length - behind.length, sound: behind },
        ].filter((piece) => piece.sound.length > 0);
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
      apply(this.#platter, change);
    } else if (fate < survival.kept + survival.torn && change.kind === 'write') {
      for (const piece of tear(change.position, change.bytes, random))
        apply(this.#platter, { ...change, ...piece });
    }
  }
}

function apply(image: GrowableBytes, change: Change): void {
  if (change.kind === 'write') image.write(change.position, change.bytes);
  else image.truncate(change.length);
}

/** The runs of bytes that the second one has otherwise than the first, as far as both reach. */
function differences(one: Uint8Array, other: Uint8Array): Corruption['pieces'] {
  const pieces: { position: number; sound: Uint8Array }[] = [];
  const length = Math.min(one.length, other.length);
  for (let start = 0; start < length; start += 1) {
    let end = start;
    while (end < length && one[end] !== other[end]) end += 1;
    if (end > start) pieces.push({ position: start, sound: one.slice(start, end) });
    start = end;
  }
  return pieces;
}

/** Returns the rest of a write that the power loss interrupted. */
function tear(
  position: number,
  bytes: Uint8Array,
  random: Prng,
): { readonly position: number; readonly bytes: Uint8Array }[] {
  if (random.chance(0.5)) return [{ position, bytes: bytes.subarray(0, random.between(0, bytes.length)) }];
  const pieces: { position: number; bytes: Uint8Array }[] = [];
  for (let start = 0; start < bytes.length; ) {
    const end = Math.min(bytes.length, start + SECTOR_BYTES - ((position + start) % SECTOR_BYTES));
    if (random.chance(0.5)) pieces.push({ position: position + start, bytes: bytes.subarray(start, end) });
    start = end;
  }
  return pieces;
}
