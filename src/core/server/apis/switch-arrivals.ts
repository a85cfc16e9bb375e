/**
 * After a planned switch, a Kafka consumer fetches from the new cluster at once, but only its next heartbeat reveals
 * that it is no member there. It then cannot commit, rejoins, and reads the same records again. A fetch does not name
 * its group, so all Kafka fetches of the promoted topics get no records until the members have had time to notice.
 */

import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Clock } from '../../platform/ports.ts';

/** Covers two of the default heartbeats of a classic group: one finds the old coordinator gone, and one is rejected. */
const REJOIN_MS = 10_000;

export class SwitchArrivals {
  readonly #clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  readonly #topicIds = new Set<string>();
  readonly #lookups = new WeakSet<object>();
  #untilMs = 0;

  constructor(clock: Pick<Clock, 'monotonicMs' | 'wallMs'>) {
    this.#clock = clock;
  }

  onApplied(before: MetadataImage, after: MetadataImage): void {
    if (before.topicOrigins === after.topicOrigins) return;
    for (const topicId of before.rules.topicsAwaitingClients(before)) {
      const lineage = after.topicOrigins.get(topicId);
      if (!lineage || lineage === before.topicOrigins.get(topicId)) continue;
      const isForced = Boolean(lineage.origins.at(-1)?.resumeOffsets?.length);
      // A node that starts applies old promotions again.
      if (isForced || this.#clock.wallMs() - lineage.restoredMs > 2 * REJOIN_MS) continue;
      this.#topicIds.add(topicId);
      this.#untilMs = this.#clock.monotonicMs() + REJOIN_MS;
    }
  }

  /**
   * True for the first FindCoordinator of a connection, which must fail. librdkafka keeps the old cluster's address
   * for its coordinator as long as the node id is the same, and forgets it only after an error.
   */
  isFirstLookup(caller: object): boolean {
    if (this.topicIds().size === 0 || this.#lookups.has(caller)) return false;
    this.#lookups.add(caller);
    return true;
  }

  /** Returns the ids of the topics whose Kafka consumers may not have rejoined their groups yet. */
  topicIds(): ReadonlySet<string> {
    if (this.#topicIds.size > 0 && this.#clock.monotonicMs() >= this.#untilMs) this.#topicIds.clear();
    return this.#topicIds;
  }
}
