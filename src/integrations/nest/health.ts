/** A health indicator. Its result has the form that `@nestjs/terminus` expects, so it needs no import of it. */

import type { OdradekClient } from '../../client/node.ts';
import { errorWithCauses } from '../../core/client/error-report.ts';
import { withLimits } from '../../core/client/limits.ts';
import { asError } from '../../core/platform/as-error.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import type { ClientOdradek } from './client.ts';
import { ServerOdradek } from './server.ts';

/** The options of `checkHealth`. */
export interface HealthOptions {
  /** The time after which a cluster that does not respond counts as down, in milliseconds. Default 1,000. */
  readonly timeoutMs?: number;
}

/** The result of `checkHealth` for one key. */
export interface HealthStatus {
  /** `down` if the check failed. */
  readonly status: 'up' | 'down';
  /** The reason for `down`. */
  readonly message?: string;
}

/**
 * Checks that the cluster has a quorum and accepts the credentials. A server must also be listening, have its
 * permissions, and have no event that it cannot store. A failed check resolves with `down`, as Terminus 11 and later expect.
 *
 * ```ts
 * health.check([() => checkHealth('odradek', server)]);
 * ```
 */
export async function checkHealth<Key extends string>(
  key: Key,
  target: ServerOdradek | ClientOdradek | OdradekClient,
  options: HealthOptions = {},
): Promise<Record<Key, HealthStatus>> {
  const { timeoutMs } = withLimits('checkHealth', { timeoutMs: 1_000 }, options);
  const client = 'unwrap' in target ? target.unwrap() : target;
  const check = async () => {
    if (target instanceof ServerOdradek) await target.check(client.admin({ timeoutMs }));
    await client.ping({ timeoutMs });
  };
  let result: HealthStatus = {
    status: 'down',
    message: `the cluster did not respond within ${timeoutMs} ms`,
  };
  // The check of a server makes several calls, which share the time limit.
  await atMost(
    nodeTimers,
    timeoutMs,
    check().then(
      () => (result = { status: 'up' }),
      (error: unknown) => (result = { status: 'down', message: errorWithCauses(asError(error)) }),
    ),
  );
  return { [key]: result } as Record<Key, HealthStatus>;
}
