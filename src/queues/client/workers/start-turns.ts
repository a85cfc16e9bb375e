/**
 * Paces the starts of one client's workers. The timeout of a request includes its wait behind the client's other
 * requests, so a thousand simultaneous starts would time out on a node that is merely slow.
 */

import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';

/** A start has up to two requests in flight, which leaves half of a connection's 64 for heartbeats and jobs. */
const STARTS_MAX = 16;
const OUTAGE_CODES: readonly string[] = ['BROKER_NOT_AVAILABLE', 'NETWORK_EXCEPTION', 'REQUEST_TIMED_OUT'];

const turnsOfClients = new WeakMap<Cluster, StartTurns>();

export class StartTurns {
  readonly #waiting: { resolve(): void; reject(error: unknown): void }[] = [];
  #running = 0;
  #succeeded = 0;

  static of(cluster: Cluster): StartTurns {
    const turns = turnsOfClients.get(cluster) ?? new StartTurns();
    turnsOfClients.set(cluster, turns);
    return turns;
  }

  /** Calls `start` once there is room, in the order of arrival. */
  async run(start: () => Promise<void>): Promise<void> {
    if (this.#running < STARTS_MAX) this.#running++;
    else await new Promise<void>((resolve, reject) => this.#waiting.push({ resolve, reject }));
    const succeeded = this.#succeeded;
    try {
      await start();
      this.#succeeded++;
    } catch (error) {
      // During an outage, each waiting worker would spend a full timeout before it could report the same error.
      if (succeeded === this.#succeeded && error instanceof KafkaError && OUTAGE_CODES.includes(error.code))
        for (const { reject } of this.#waiting.splice(0)) reject(error);
      throw error;
    } finally {
      const next = this.#waiting.shift();
      if (next) next.resolve();
      else this.#running--;
    }
  }
}
