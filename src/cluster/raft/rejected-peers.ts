import type { Logger } from '../../platform/ports.ts';

/** The maximum number of distinct rejections that are logged. */
const LOGGED_MAX = 100;

/** Logs each rejected peer only once, because a misconfigured peer retries many times per second. */
export class RejectedPeers {
  readonly #logger: Logger;
  readonly #logged = new Set<string>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  foreign(clusterId: string | undefined, foreignClusterId: string): void {
    this.#logOnce(foreignClusterId, { clusterId, foreignClusterId }, 'Rejected a node from another cluster');
  }

  tooOld(peerId: number, catalogueVersion: number, catalogueLevel: number): void {
    const fields = { peerId, catalogueVersion, catalogueLevel };
    const message = 'Rejected a node whose protocol version is below the feature level';
    this.#logOnce(`${peerId} ${catalogueVersion}`, fields, message);
  }

  #logOnce(key: string, fields: object, message: string): void {
    if (this.#logged.has(key) || this.#logged.size >= LOGGED_MAX) return;
    this.#logged.add(key);
    this.#logger.warn(fields, message);
  }
}
