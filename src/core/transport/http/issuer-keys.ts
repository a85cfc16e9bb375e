import type { JWTVerifyGetKey } from 'jose';
import type { Clock } from '../../platform/ports.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { TokenUncheckedError } from '../../security/tokens.ts';

/**
 * The minimum interval between requests for the OAuth issuer's signing keys, whether or not they succeed. A
 * token with an unknown key id triggers such a request, so unauthenticated clients could otherwise flood the
 * issuer.
 */
const REFRESH_INTERVAL_MS_MIN = 10_000;
const KEYS_AGE_MS_MAX = 10 * 60_000;
/** A caller waits this long for the keys, which is less than a client's connect timeout. The request continues. */
const WAIT_MS_MAX = 3000;

/**
 * Returns a resolver for an OAuth issuer's signing keys (JWKS, RFC 7517). The keys are fetched on first use,
 * when they are ten minutes old, and when a token has an unknown key id. The resolver throws `TokenUncheckedError`
 * if it cannot tell whether the issuer has the key.
 */
export function issuerKeys(
  url: string,
  clock: Pick<Clock, 'monotonicMs'>,
  timers = nodeTimers,
): JWTVerifyGetKey {
  const msSince = (atMs: number) => clock.monotonicMs() - atMs;
  let remote: (JWTVerifyGetKey & { reload(): Promise<void> }) | undefined;
  let fetchedAtMs = Number.NEGATIVE_INFINITY;
  let last = { atMs: Number.NEGATIVE_INFINITY, outcome: Promise.resolve() };
  return async (header, token) => {
    const { createRemoteJWKSet, errors, flattenedVerify } = await import('../../security/jose.ts');
    // Disable the `jose` library's automatic key refresh, which is not rate-limited after a failed request.
    // `refresh` below replaces it and limits every attempt.
    const never = Number.POSITIVE_INFINITY;
    remote ??= createRemoteJWKSet(new URL(url), {
      cooldownDuration: never,
      cacheMaxAge: never,
      timeoutDuration: REFRESH_INTERVAL_MS_MIN,
    });
    const keys = remote;
    const reload = async () => {
      await keys.reload();
      fetchedAtMs = clock.monotonicMs();
    };
    /** Whether the keys were requested after this token arrived, and so must include its key. */
    let isFresh = false;
    const refresh = () => {
      if (msSince(last.atMs) >= REFRESH_INTERVAL_MS_MIN) {
        last = { atMs: clock.monotonicMs(), outcome: reload() };
        isFresh = true;
      }
      return new Promise<void>((resolve, reject) => {
        const fail = (reason: string) =>
          reject(new TokenUncheckedError(`the issuer's keys are unavailable (${reason})`));
        const timer = timers.set(WAIT_MS_MAX, () => fail(`no response within ${WAIT_MS_MAX} ms`));
        void last.outcome
          .then(resolve, (error: Error) => fail(error.message))
          .finally(() => timers.clear(timer));
      });
    };
    const find = async () => {
      try {
        return await keys(header, token);
      } catch (error) {
        if (error instanceof errors.JWKSNoMatchingKey) return undefined;
        // During a rotation, a token without a key id matches both keys, and the signature must select one.
        if (error instanceof errors.JWKSMultipleMatchingKeys)
          for await (const key of error) if (await flattenedVerify(token, key).catch(() => false)) return key;
        throw error;
      }
    };
    const known = msSince(fetchedAtMs) < KEYS_AGE_MS_MAX ? await find() : undefined;
    if (known) return known;
    await refresh();
    const fetched = await find();
    if (fetched) return fetched;
    if (isFresh) throw new errors.JWKSNoMatchingKey();
    throw new TokenUncheckedError(
      `its key is unknown, and the issuer is asked at most every ${REFRESH_INTERVAL_MS_MIN} ms`,
    );
  };
}
