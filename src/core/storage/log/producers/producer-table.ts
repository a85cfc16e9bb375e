/** The producer states of one kind in one log, with their ages. */

interface State {
  readonly producerId: number;
  readonly txnStartOffset: number;
}

interface Slot<Entry> {
  entry: Entry;
  /** When this node last stored the entry, in seconds of its monotonic clock. The producer wrote no later. */
  seenAtS: number;
  /** True if the entry was loaded or is part of a backlog, so that the producer may have written much earlier. */
  isHistoric: boolean;
}

export class ProducerTable<Entry extends State = State> {
  /** By producer id, in the order of `seenAtS`. */
  readonly #slots = new Map<number, Slot<Entry>>();
  #historicSize = 0;
  #newestId = -1;
  /** True once the table may have lost a state that was within the retry window. */
  hasDropped = false;

  get size(): number {
    return this.#slots.size;
  }

  /** The number of states that are not historic. */
  get liveSize(): number {
    return this.#slots.size - this.#historicSize;
  }

  get(producerId: number): Entry | undefined {
    return this.#slots.get(producerId)?.entry;
  }

  /** Returns the states, least recently active first. */
  entries(): Entry[] {
    return Array.from(this.#slots.values(), ({ entry }) => entry);
  }

  *liveIdsSince(sinceS: number): Iterable<number> {
    for (const [producerId, { seenAtS, isHistoric }] of this.#slots)
      if (seenAtS >= sinceS && !isHistoric) yield producerId;
  }

  /** Stores the state after a write. Returns true if the producer is new to this table. */
  put(entry: Entry, seenAtS: number, isHistoric: boolean): boolean {
    const { producerId } = entry;
    const earlier = this.#slots.get(producerId);
    if (earlier?.isHistoric) this.#historicSize--;
    if (isHistoric) this.#historicSize++;
    // Moving the last entry to the end would only make the map rehash.
    if (producerId !== this.#newestId) this.#slots.delete(producerId);
    this.#newestId = producerId;
    this.#slots.set(producerId, { entry, seenAtS, isHistoric });
    return earlier === undefined;
  }

  /** Replaces an existing state, which keeps its age. */
  replace(entry: Entry): void {
    const slot = this.#slots.get(entry.producerId);
    if (slot) slot.entry = entry;
  }

  /** Returns true if the state was historic. */
  markLive(producerId: number): boolean {
    const slot = this.#slots.get(producerId);
    if (!slot?.isHistoric) return false;
    slot.isHistoric = false;
    this.#historicSize--;
    return true;
  }

  delete(producerId: number): void {
    if (this.#slots.get(producerId)?.isHistoric) this.#historicSize--;
    this.#slots.delete(producerId);
  }

  deleteIf(isExpired: (entry: Entry) => boolean): void {
    for (const { entry } of this.#slots.values()) if (isExpired(entry)) this.delete(entry.producerId);
  }

  /**
   * Evicts the states that were last seen before `beforeS`, oldest first, until `size` remain. Returns their ids.
   * States with an open transaction stay, because they define the last stable offset.
   */
  evict(size: number, beforeS: number): number[] {
    const evicted: number[] = [];
    if (this.size <= size) return evicted;
    for (const [producerId, { entry, seenAtS }] of this.#slots) {
      if (this.size <= size || seenAtS >= beforeS) break;
      if (entry.txnStartOffset >= 0) continue;
      this.delete(producerId);
      evicted.push(producerId);
    }
    if (evicted.length > 0 && beforeS === Number.POSITIVE_INFINITY) this.hasDropped = true;
    return evicted;
  }
}
