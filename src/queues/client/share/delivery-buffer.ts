/** The acquired records that the application has not taken yet, ordered by priority and then by arrival. */

import { addTo } from '../../../core/client/grouping.ts';
import { assert } from '../../../core/platform/assert.ts';
import { keyHashOf } from '../../../core/protocol/keys/key-hash.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import type { Delivery } from './delivery.ts';

/** After this long, a postponed key is left to its leader, and no earlier delivery is still buffered. */
const HOLD_BACK_MS_MAX = 1_000;

/** The records of one priority from one fetch. */
interface PriorityGroup {
  readonly priority: number;
  readonly releaseAtMs: number;
  /** In reverse order, so that `pop` returns the next record. */
  readonly deliveries: Delivery[];
}

export class DeliveryBuffer {
  size = 0;
  bytes = 0;
  #groups: PriorityGroup[] = [];
  /** The times until which the records of postponed keys are returned instead of taken. */
  readonly #heldBack = new Map<number, number>();

  /** The time at which a record has waited too long, or infinity if the buffer is empty. */
  get releaseAtMs(): number {
    return Math.min(...this.#groups.map(({ releaseAtMs }) => releaseAtMs));
  }

  add(deliveries: readonly Delivery[], releaseAtMs: number): void {
    const byPriority = new Map<number, Delivery[]>();
    for (const delivery of deliveries) {
      addTo(byPriority, delivery.source.priority, delivery);
      this.#count(delivery, 1);
    }
    for (const [priority, ofPriority] of byPriority)
      this.#groups.push({ priority, releaseAtMs, deliveries: ofPriority.reverse() });
    this.#groups.sort((a, b) => a.priority - b.priority);
  }

  /** Removes and returns the next record whose lock is still valid, unless it `mustWait`. */
  take(nowMs: number, mustWait?: (next: Delivery, isOverdue: boolean) => boolean): Delivery | undefined {
    for (let group = this.#groups[0]; group !== undefined; group = this.#groups[0]) {
      const delivery = group.deliveries.at(-1);
      assert(delivery && this.size > 0, 'the buffer counts its records, and keeps no empty group');
      if (mustWait?.(delivery, nowMs >= group.releaseAtMs)) return undefined;
      group.deliveries.pop();
      if (group.deliveries.length === 0) this.#groups.shift();
      this.#count(delivery, -1);
      delivery.expire(nowMs);
      if (this.#isHeldBack(delivery, nowMs)) delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
      if (delivery.state === 'held') return delivery;
    }
    return undefined;
  }

  /** Returns all records to their leaders, without counting an attempt. */
  release(): void {
    for (const { deliveries } of this.#groups)
      for (const delivery of deliveries.reverse()) delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
    this.#groups = [];
    this.size = 0;
    this.bytes = 0;
  }

  /** Covers the records of a postponed key that are delivered before their leader learns of the postponement. */
  holdBack(key: number, delayMs: number, nowMs: number): void {
    this.#heldBack.delete(key);
    this.#heldBack.set(key, nowMs + Math.min(delayMs, HOLD_BACK_MS_MAX));
  }

  #isHeldBack({ record }: Delivery, nowMs: number): boolean {
    if (this.#heldBack.size === 0) return false;
    for (const [key, untilMs] of this.#heldBack) {
      if (untilMs > nowMs) break;
      this.#heldBack.delete(key);
    }
    return record.key !== null && (this.#heldBack.get(keyHashOf(record.key)) ?? 0) > nowMs;
  }

  #count({ record }: Delivery, sign: 1 | -1): void {
    this.size += sign;
    this.bytes += sign * (record.value?.length ?? 0);
  }
}
