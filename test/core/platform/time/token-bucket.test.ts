import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { TokenBucket } from '../../../../src/core/platform/time/token-bucket.ts';

describe('a token bucket', () => {
  test('allows a one-second burst, then returns the time to wait', () => {
    const bucket = new TokenBucket();
    expect(bucket.take(60, 100, 5000)).toBe(0);
    expect(bucket.take(40, 100, 5000)).toBe(0);
    expect(bucket.take(10, 100, 5000)).toBe(100);
    expect(bucket.take(10, 100, 5100)).toBe(100);
    expect(bucket.take(100, 100, 60_000)).toBe(0);
  });

  test('can start empty and have a shorter burst', () => {
    const bucket = new TokenBucket(250);
    bucket.empty(5000);
    expect(bucket.take(10, 100, 5000)).toBe(100);
    expect(bucket.take(35, 100, 60_000)).toBe(100);
  });

  test('applies a changed rate from the next call', () => {
    const bucket = new TokenBucket();
    expect(bucket.take(200, 100, 0)).toBe(1000);
    expect(bucket.take(0, 1000, 0)).toBe(100);
    expect(bucket.take(0, 1000, 100)).toBe(0);
  });

  test('holds a caller that waits to the rate, for any amounts', async () => {
    await fc.assert(
      fc.property(
        fc.array(fc.tuple(fc.integer({ min: 1, max: 5000 }), fc.integer({ min: 0, max: 3000 })), {
          minLength: 1,
        }),
        (uses) => {
          const bucket = new TokenBucket();
          let nowMs = 0;
          let used = 0;
          for (const [amount, idleMs] of uses) {
            nowMs += idleMs + bucket.take(amount, 100, nowMs + idleMs);
            used += amount;
            // The burst allowance is one second's worth of tokens.
            expect(used).toBeLessThanOrEqual((nowMs / 1000 + 1) * 100 + 1e-6);
          }
        },
      ),
    );
  });
});
