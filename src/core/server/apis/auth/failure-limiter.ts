import type { Clock } from '../../../platform/ports.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';
import { TokenBucket } from '../../../platform/time/token-bucket.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';

/**
 * An authentication attempt was rejected without being checked, because too many from its address have
 * failed.
 */
export class TooManyFailuresError extends KafkaError {
  constructor(failureRateMax: number) {
    super(
      'THROTTLING_QUOTA_EXCEEDED',
      `too many failed authentications from this address (limits.loginFailureRatePerAddressMax=${failureRateMax})`,
    );
  }
}
registerTwin('TooManyFailuresError', TooManyFailuresError);

interface Source {
  readonly failures: TokenBucket;
  /** A promise that settles when the last queued authentication check from this address has finished. */
  last: Promise<unknown>;
  queued: number;
}

/** An idle source address is forgotten after this time, by which its token bucket has refilled. */
const FORGET_AFTER_MS = 5000;

/**
 * Rate-limits failed authentications per source. A source's checks run one at a time, so parallel attempts
 * cannot bypass the limit, and each source has at most one password being hashed.
 */
export class FailureLimiter {
  readonly #clock: Clock;
  readonly #failureRateMax: number;
  readonly #sources = new Map<string, Source>();
  #sweptAtMs = 0;

  constructor(clock: Clock, failureRateMax: number) {
    this.#clock = clock;
    this.#failureRateMax = failureRateMax;
  }

  /**
   * Runs an authentication check after earlier checks from the same source address, and counts a failure if
   * it throws.
   * @throws TooManyFailuresError
   */
  check<Result>(name: string, check: () => Result | Promise<Result>): Promise<Result> {
    const source = this.#sourceOf(name);
    const charge = (count: number) =>
      source.failures.take(count, this.#failureRateMax, this.#clock.monotonicMs());
    source.queued++;
    const result = source.last.then(async () => {
      if (charge(0) > 0) throw new TooManyFailuresError(this.#failureRateMax);
      try {
        return await check();
      } catch (error) {
        charge(1);
        throw error;
      }
    });
    const done = () => source.queued--;
    source.last = result.then(done, done);
    return result;
  }

  #sourceOf(name: string): Source {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sweptAtMs > FORGET_AFTER_MS) {
      this.#sweptAtMs = nowMs;
      for (const [other, { queued, failures }] of this.#sources)
        if (queued === 0 && nowMs - failures.usedAtMs > FORGET_AFTER_MS) this.#sources.delete(other);
    }
    const source = this.#sources.get(name) ?? {
      failures: new TokenBucket(),
      last: Promise.resolve(),
      queued: 0,
    };
    this.#sources.set(name, source);
    return source;
  }
}
