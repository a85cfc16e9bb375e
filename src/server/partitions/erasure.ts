/** Applies `erasureDeadlineMs` to a node, and reports what has missed it. */

import {
  type Erasure,
  type ErasureSchedule,
  erasureScheduleOf,
  type OverdueErasure,
} from '../../platform/erasure.ts';
import type { Platform, Timer } from '../../platform/ports.ts';
import type { NodeConfig } from '../config/config.ts';
import { SERVER_METRICS } from '../metrics.ts';
import type { NodeService } from '../node-service.ts';

const EDITION_DEADLINE_MS = 7 * 24 * 3_600_000;
/** A node that is down can block the erasure of thousands of partitions at once. */
const WARNINGS_PER_CHECK_MAX = 20;

/** Returns the node's schedule, or undefined if it has no deadline. */
export function erasureOf({
  edition,
  erasureDeadlineMs = edition === undefined ? 0 : EDITION_DEADLINE_MS,
}: Pick<NodeConfig, 'edition' | 'erasureDeadlineMs'>): ErasureSchedule | undefined {
  return erasureDeadlineMs === 0 ? undefined : erasureScheduleOf(erasureDeadlineMs);
}

type Ports = Pick<Platform, 'clock' | 'timers' | 'logger'> & { readonly meter: Platform['meter'] };

/** Collects what is overdue in the node's components, for the metric, the log and the health check. */
export class ErasureMonitor implements NodeService {
  /** Undefined on a node without a deadline. */
  readonly erasure: Erasure | undefined;
  readonly #ports: Ports;
  readonly #sources: Parameters<Erasure['watch']>[0][] = [];
  #overdue: readonly OverdueErasure[] = [];
  #logged = new Set<string>();
  #timer: Timer | undefined;

  constructor(config: NodeConfig, ports: Ports) {
    const schedule = erasureOf(config);
    this.erasure = schedule && {
      ...schedule,
      watch: (source) => void this.#sources.push(source),
      overdue: () => this.#overdue,
    };
    this.#ports = ports;
    ports.meter?.onScrape((sample) => sample(SERVER_METRICS.erasureOverdue, this.#overdue.length));
  }

  start(): void {
    if (!this.erasure) return;
    this.#timer = this.#ports.timers.set(this.erasure.checkMs, () => {
      this.#check();
      this.start();
    });
  }

  close(): void {
    if (this.#timer) this.#ports.timers.clear(this.#timer);
  }

  #check(): void {
    const { clock, logger } = this.#ports;
    const overdue = this.#sources.flatMap((source) => [...source(clock.wallMs())]);
    if (overdue.length === 0 && this.#overdue.length > 0) logger.info({}, 'No erasure is overdue any more');
    this.#overdue = overdue;
    const logged = new Set<string>();
    let warnings = 0;
    for (const { what, reason } of overdue) {
      const line = `${what}: ${reason}`;
      if (!this.#logged.has(line)) {
        if (++warnings > WARNINGS_PER_CHECK_MAX) continue;
        logger.warn({ what, reason }, 'Deleted data may remain after the erasure deadline');
      }
      logged.add(line);
    }
    this.#logged = logged;
  }
}
