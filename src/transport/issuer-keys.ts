import type { JWTVerifyGetKey } from 'jose';
import type { Clock } from '../platform/ports.ts';

/**
 * The minimum interval between requests for the OAuth issuer's signing keys, whether or not they succeed. A
 * token with an unknown key id triggers such a request, so unauthenticated clients could otherwise flood the
 * issuer.
 */
const REFRESH_INTERVAL_MS_MIN = 10_000;
const KEYS_AGE_MS_MAX = 10 * 60_000;

/**
 * Returns a resolver for an OAuth issuer's signing keys (JWKS, RFC 7517). The keys are fetched on first use,
 * when they are ten minutes old, and when a token has an unknown key id.
 */
export function issuerKeys(url: string, clock: Pick<Clock, 'monotonicMs'>): JWTVerifyGetKey {
  const msSince = (atMs: number) => clock.monotonicMs() - atMs;
  let remote: (JWTVerifyGetKey & { reload(): Promise<void> }) | undefined;
  let fetchedAtMs = Number.NEGATIVE_INFINITY;
  let last = { atMs: Number.NEGATIVE_INFINITY, outcome: Promise.resolve() };
  return async (header, token) => {
    const { createRemoteJWKSet, errors } = await import('jose');
    // Disable the `jose` library's automatic key refresh, which is not rate-limited after a failed request.
    // `refresh` below replaces it and limits every attempt.
    const never = Number.POSITIVE_INFINITY;
    remote ??= createRemoteJWKSet(new URL(url), { cooldownDuration: never, cacheMaxAge: never });
    const keys = remote;
    const reload = async () => {
      await keys.reload();
      fetchedAtMs = clock.monotonicMs();
    };
    const refresh = () => {
      if (msSince(last.atMs) >= REFRESH_INTERVAL_MS_MIN)
        last = { atMs: clock.monotonicMs(), outcome: reload() };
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
