/**
 * What an owner leaves in the status topic, so that its successor finds stray tickets without reading the backlog: the
 * pending withdrawals, and for each partition the offset below which there are no other stray tickets.
 *
 * Both only say where to look. Any producer can write them, and a failover can keep a withdrawal but lose the change
 * that has caused it, so a ticket is always compared with its job first.
 */

import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { textBytes } from '../protocol/job-tracking.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import type { Tree } from '../trees/tree.ts';
import type { Trees } from '../trees/tree-store.ts';
import { LONE_SURROGATE, parseJson } from './job-format.ts';
import type { TicketPlace } from './tracked-job.ts';

const WITHDRAWAL_KEY_PREFIX = 'odradek.withdrawal:';
const CLEARED_KEY = 'odradek.cleared';
const WITHDRAWAL_BYTES_MAX = 16_384;

/** The offset of each partition, by topic id. A missing one is 0. */
export type ClearedOffsets = Record<string, number[]>;

export class StrayNotes {
  /** The JSON of each record, by its key. */
  readonly #withdrawals: Tree;
  readonly #cleared: Tree;

  constructor(trees: Trees) {
    this.#withdrawals = trees.tree('withdrawals');
    this.#cleared = trees.tree('cleared');
  }

  get withdrawalCount(): number {
    return this.#withdrawals.size;
  }

  /** Applies a record of the log. Returns false if it is of another kind. */
  load(key: string, value: Uint8Array | null): boolean {
    if (key !== CLEARED_KEY && !key.startsWith(WITHDRAWAL_KEY_PREFIX)) return false;
    this.#store(key, value && readUtf8(value));
    return true;
  }

  /** Returns the records to append, by key. `name` must be unique, and no value exceeds `bytesMax` unless one ticket does. */
  addWithdrawals(name: number, places: readonly TicketPlace[], bytesMax: number): Map<string, RecordContent> {
    const records = new Map<string, RecordContent>();
    const texts: string[] = [];
    let bytes = 0;
    const finish = () => {
      const key = `${WITHDRAWAL_KEY_PREFIX}${name}.${records.size}`;
      if (texts.length > 0) records.set(key, this.#write(key, `[${texts.splice(0).join()}]`));
      bytes = 0;
    };
    for (const { queue, topic, token, turn, partition, offset } of places) {
      const text = JSON.stringify([queue, topic, token, turn, partition, offset]);
      const size = textBytes(text).length + 1;
      if (bytes + size >= Math.min(bytesMax, WITHDRAWAL_BYTES_MAX)) finish();
      texts.push(text);
      bytes += size;
    }
    finish();
    return records;
  }

  /** Returns the record to append. */
  deleteWithdrawal(key: string): RecordContent {
    return this.#write(key, null);
  }

  /** Returns the tickets of the next records, by key. */
  withdrawalsAfter(key: string, countMax: number): Map<string, TicketPlace[]> {
    const found = new Map<string, TicketPlace[]>();
    for (const entry of this.#withdrawals.walk([key])) {
      if (found.size === countMax) break;
      if (entry.key[0] !== key) found.set(entry.key[0] as string, placesIn(entry.value));
    }
    return found;
  }

  /** Returns a function that looks up the stored offset of a partition. */
  clearedOffsets(): (topicId: string, partition: number) => number {
    const stored = Object(parseJson(this.#clearedText));
    return (topicId, partition) => {
      const offset = stored[topicId]?.[partition];
      return Number.isSafeInteger(offset) && offset > 0 ? offset : 0;
    };
  }

  /** Returns the record to append, unless the offsets are unchanged or need more than `bytesMax`. */
  setCleared(offsets: ClearedOffsets, bytesMax: number): RecordContent | undefined {
    const text = JSON.stringify(offsets);
    return text === this.#clearedText || text.length > bytesMax ? undefined : this.#write(CLEARED_KEY, text);
  }

  get #clearedText(): string {
    return this.#cleared.get([CLEARED_KEY]) ?? '{}';
  }

  #write(key: string, text: string | null): RecordContent {
    this.#store(key, text);
    return { key: textBytes(key), value: text === null ? null : textBytes(text) };
  }

  #store(key: string, text: string | null): void {
    const tree = key === CLEARED_KEY ? this.#cleared : this.#withdrawals;
    if (text === null) tree.delete([key]);
    else tree.set([key], text);
  }
}

function placesIn(json: string): TicketPlace[] {
  const rows: unknown = parseJson(json);
  return (Array.isArray(rows) ? rows : []).flatMap((row) => {
    const [queue, topic, token, turn, partition, offset] = Array.isArray(row) ? row : [];
    const isValid =
      [queue, topic, token].every((each) => typeof each === 'string' && !LONE_SURROGATE.test(each)) &&
      [turn, partition, offset].every(Number.isSafeInteger);
    return isValid ? { queue, topic, token, turn, partition, offset } : [];
  });
}
