import type { Clock } from '../../../../src/core/platform/ports.ts';

export const DAY_MS = 86_400_000;
export const YEAR_MS = 365 * DAY_MS;
export const START_MS = Date.UTC(2027, 0);

/** The clock of a node, whose error and agreement a test controls. */
export class AgreedClock implements Clock {
  readonly agreement = { isAgreed: true, isGuessed: false, unconfirmedMs: 0, skewMs: 0 };
  errorMs = 0;
  readonly monotonicMs: () => number;

  constructor(time: Pick<Clock, 'monotonicMs'>) {
    this.monotonicMs = () => time.monotonicMs();
  }

  wallMs = (): number => Math.floor(START_MS + this.monotonicMs() + this.errorMs);

  /** The node has no majority, and shows the time of its machine. */
  guess(errorMs: number): void {
    this.errorMs = errorMs;
    this.agreement.isAgreed = false;
    this.agreement.isGuessed = true;
  }

  agree(errorMs = 0): void {
    this.errorMs = errorMs;
    this.agreement.isAgreed = true;
    this.agreement.isGuessed = false;
  }
}
