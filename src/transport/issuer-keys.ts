import type { JWTVerifyGetKey } from 'jose';
import type { Clock } from '../platform/ports.ts';

/** Anybody can cause a request to the issuer, so it gets one in this time at most, whether it fails or not. */
const ASK_AGAIN_MS = 10_000;
const KEYS_AGE_MS_MAX = 10 * 60_000;

/**
 * Returns a function that finds the keys by which an issuer signs tokens (RFC 7517). They are fetched when the first
 * is needed, every ten minutes, and when a token names a new one.
 */
export function issuerKeys(url: string, clock: Pick<Clock, 'monotonicMs'>): JWTVerifyGetKey {
  const msSince = (atMs: number) => clock.monotonicMs() - atMs;
  let remote: (JWTVerifyGetKey & { reload(): Promise<void> }) | undefined;
  let fetchedAtMs = Number.NEGATIVE_INFINITY;
  let last = { atMs: Number.NEGATIVE_INFINITY, outcome: Promise.resolve() };
  return async (header, token) => {
    const { createRemoteJWKSet, errors } = await import('jose');
    // The library's own cooldown follows only a request that succeeded, so it never decides to ask.
    const never = Number.POSITIVE_INFINITY;
    remote ??= createRemoteJWKSet(new URL(url), { cooldownDuration: never, cacheMaxAge: never });
    const keys = remote;
    const reload = async () => {
      await keys.reload();
      fetchedAtMs = clock.monotonicMs();
    };
    const refresh = () => {
      if (msSince(last.atMs) >= ASK_AGAIN_MS) last = { atMs: clock.monotonicMs(), outcome: reload() };
      return last.outcome;
    };
    if (msSince(fetchedAtMs) >= KEYS_AGE_MS_MAX) await refresh();
    try {
      return await keys(header, token);
    } catch (error) {
      if (!(error instanceof errors.JWKSNoMatchingKey)) throw error;
      await refresh();
      return keys(header, token);
    }
  };
}
