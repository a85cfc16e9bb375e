import type { Clock } from '../platform/ports.ts';
import { TokenBucket } from '../platform/time/token-bucket.ts';
import { KafkaError } from '../protocol/errors.ts';

/** An attempt was rejected unchecked, because too many from its address have failed. */
export class TooManyFailuresError extends KafkaError {
  constructor(failureRateMax: number) {
    super(
      'THROTTLING_QUOTA_EXCEEDED',
      `too many failed authentications from this address (limits.loginFailureRatePerAddressMax=${failureRateMax})`,
    );
  }
}

interface Source {
  readonly failures: TokenBucket;
  /** Settles when the last check that was queued is done. */
  last: Promise<unknown>;
  queued: number;
}

/** Longer than a bucket takes to fill up again. */
const FORGET_AFTER_MS = 5000;

/**
 * Limits the rate at which authentications from one source may fail. The checks of a source run one at a time, so
 * parallel attempts cannot outrun the count, and no source has more than one password waiting to be hashed.
 */
export class LoginLimiter {
  readonly #clock: Clock;
  readonly #failureRateMax: number;
  readonly #sources = new Map<string, Source>();
  #sweptAtMs = 0;

  constructor(clock: Clock, failureRateMax: number) {
    this.#clock = clock;
    this.#failureRateMax = failureRateMax;
  }

  /** Runs a check in its turn, and counts a failure if it throws. @throws TooManyFailuresError */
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
