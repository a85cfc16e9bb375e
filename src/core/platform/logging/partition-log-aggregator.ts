import type { Logger } from '../ports.ts';

type Level = 'info' | 'warn';

interface SharedLine {
  readonly level: Level;
  readonly fields: object;
  readonly message: string;
  partitions: number;
}

/**
 * Aggregates an event that affects many partitions into one log line, with the fields of the first partition
 * and the total count. The other partitions are logged at `debug` level.
 */
export class PartitionLogAggregator {
  readonly #logger: Logger;
  readonly #lines = new Map<string, SharedLine>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  add(level: Level, fields: object, message: string): void {
    const line = this.#lines.get(message);
    if (line === undefined) {
      this.#lines.set(message, { level, fields, message, partitions: 1 });
      return;
    }
    line.partitions += 1;
    this.#logger.debug(fields, message);
  }

  /** Writes the aggregated log lines. Call this method after all partitions have been added. */
  end(): void {
    for (const { level, fields, message, partitions } of this.#lines.values())
      this.#logger[level](partitions === 1 ? fields : { ...fields, partitions }, message);
    this.#lines.clear();
  }
}
