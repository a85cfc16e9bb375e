/** Applies `erasureDeadlineMs` to a node, and reports what has missed it. */

import {
  type Erasure,
  type ErasureSchedule,
  erasureScheduleOf,
  type OverdueErasure,
} from '../../platform/erasure.ts';
import { withGetters } from '../../platform/live-options.ts';
import type { Platform, Timer } from '../../platform/ports.ts';
import type { NodeConfig } from '../config/config.ts';
import { SERVER_METRICS } from '../metrics.ts';
import type { NodeService } from '../node-service.ts';

const EDITION_DEADLINE_MS = 7 * 24 * 3_600_000;
/** A node that is down can block the erasure of thousands of partitions at once. */
const WARNINGS_PER_CHECK_MAX = 20;

const LONGER_ELSEWHERE: OverdueErasure = {
  what: 'this node',
  reason: 'another node has a longer erasureDeadlineMs, or none; set the same value on every node',
};

/** Returns the node's schedule, or undefined if it has no deadline. */
export function erasureOf({
  edition,
  erasureDeadlineMs = edition === undefined ? 0 : EDITION_DEADLINE_MS,
}: Pick<NodeConfig, 'edition' | 'erasureDeadlineMs'>): ErasureSchedule | undefined {
  return erasureDeadlineMs === 0 ? undefined : erasureScheduleOf(erasureDeadlineMs);
}

/** The part of `membership/agreed-settings.ts` that erasure uses. */
interface AgreedSettings {
  readonly isKnown: boolean;
  derived<Value>(derive: (config: NodeConfig) => Value): () => Value;
}

type Ports = Pick<Platform, 'clock' | 'timers' | 'logger'> & { readonly meter: Platform['meter'] };

/** Collects what is overdue in the node's components, for the metric, the log and the health check. */
export class ErasureMonitor implements NodeService {
  /** The node's own deadline, for removing from its files what is already deleted. Undefined if it has none. */
  readonly own: Erasure | undefined;
  /** Like `own`, but the times for which data stays readable are the longest of all nodes. */
  readonly erasure: Erasure | undefined;
  /** Like `own`, with the longest deadline of all nodes. No other node has the log from before a quorum recovery. */
  readonly ofPreviousLog: Erasure | undefined;
  readonly #settings: AgreedSettings;
  readonly #ownSchedule: ErasureSchedule | undefined;
  readonly #agreed: () => ErasureSchedule | undefined;
  readonly #ports: Ports;
  readonly #sources: Parameters<Erasure['watch']>[0][] = [];
  #overdue: readonly OverdueErasure[] = [];
  #logged = new Set<string>();
  #timer: Timer | undefined;

  constructor(config: NodeConfig, settings: AgreedSettings, ports: Ports) {
    const schedule = erasureOf(config);
    const agreed = settings.derived(erasureOf);
    this.own = schedule && {
      ...schedule,
      watch: (source) => void this.#sources.push(source),
      overdue: () => this.#overdue,
    };
    this.erasure =
      this.own &&
      withGetters(this.own, {
        upperLayerMs: () => agreed()?.upperLayerMs ?? Number.POSITIVE_INFINITY,
        holdMs: () => agreed()?.holdMs ?? Number.POSITIVE_INFINITY,
      });
    this.ofPreviousLog =
      this.own &&
      withGetters(this.own, {
        deadlineMs: () => (settings.isKnown ? agreed()?.deadlineMs : undefined) ?? Number.POSITIVE_INFINITY,
      });
    this.own?.watch(() => (this.ofLogs?.deadlineMs === schedule?.deadlineMs ? [] : [LONGER_ELSEWHERE]));
    this.#settings = settings;
    this.#ownSchedule = schedule;
    this.#agreed = agreed;
    this.#ports = ports;
    ports.meter?.onScrape((sample) => sample(SERVER_METRICS.erasureOverdue, this.#overdue.length));
  }

  /**
   * The schedule of the partition logs. A starting node compacts nothing, and keeps its own schedule: a log without one
   * would forget since when it has held deleted data.
   */
  get ofLogs(): ErasureSchedule | undefined {
    return this.#settings.isKnown ? this.#agreed() : this.#ownSchedule;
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
