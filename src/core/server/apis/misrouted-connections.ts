/**
 * Closes the connection of a client that keeps taking this node for another one. That happens when nodes restart
 * with each other's IP addresses while DNS is stale. Few clients check the node id (KIP-1242). The others
 * would keep the connection, and resolve the name again only once it is closed.
 */

import type { Clock, Logger } from '../../platform/ports.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { RequestContext } from './request-context.ts';

const WRONG_NODE: ReadonlySet<number> = new Set([
  ERROR_CODE.NOT_LEADER_OR_FOLLOWER,
  ERROR_CODE.NOT_COORDINATOR,
]);
/** A client that is at the right address finds a new leader much sooner. */
const MISROUTED_MS_MAX = 3_000;
const REJECTIONS_MIN = 4;
/** Any node serves these, so they say nothing about the node that the client expects. */
const ANY_NODE: ReadonlySet<string> = new Set(['Metadata', 'FindCoordinator']);

export class MisroutedConnections {
  readonly #ports: { readonly clock: Clock; readonly logger: Logger };
  readonly #streaks = new WeakMap<object, { readonly sinceMs: number; count: number }>();

  constructor(ports: { readonly clock: Clock; readonly logger: Logger }) {
    this.#ports = ports;
  }

  /** Call it for each response without errors. */
  onServed(api: string, { caller }: RequestContext): void {
    if (this.#streaks.has(caller) && !ANY_NODE.has(api)) this.#streaks.delete(caller);
  }

  /** Call it with each other response to a client. */
  onResponse(api: string, response: unknown, { caller, clientId }: RequestContext): void {
    if (ANY_NODE.has(api)) return;
    if (!isForAnotherNode(response)) {
      this.#streaks.delete(caller);
      return;
    }
    const nowMs = this.#ports.clock.monotonicMs();
    const streak = this.#streaks.get(caller) ?? { sinceMs: nowMs, count: 0 };
    this.#streaks.set(caller, streak);
    if (++streak.count < REJECTIONS_MIN || nowMs - streak.sinceMs < MISROUTED_MS_MAX) return;
    this.#ports.logger.info(
      { clientId, remote: caller.remote, rejections: streak.count },
      'Closing a connection whose requests are all meant for another node',
    );
    caller.close('the requests are meant for another node');
  }
}

/** True if the whole request, or each of its partitions, was rejected as meant for another node. */
function isForAnotherNode(response: unknown): boolean {
  if (typeof response !== 'object' || response === null) return false;
  const fields = response as Readonly<Record<string, unknown>>;
  if (fields.errorCode) return WRONG_NODE.has(fields.errorCode as number);
  const items =
    fields.responses ?? fields.topics ?? fields.groups ?? fields.partitionResponses ?? fields.partitions;
  return Array.isArray(items) && items.length > 0 && items.every(isForAnotherNode);
}
