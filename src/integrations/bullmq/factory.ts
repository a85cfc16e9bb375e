/** Creates the backends of BullMQ's objects, and shares one client between them. */

import type { BackendFactory } from 'bullmq';
import type { OdradekClient } from '../../client/index.ts';
import { Odradek, type OdradekOptions } from '../../client/node.ts';
import { check, integer, object, ofType } from '../../core/client/option-rules.ts';
import { LruMap } from '../../core/platform/lru-map.ts';
import { createBackend } from './backend.ts';
import { Connection, type SharedClient } from './connection.ts';
import { warnOfRedis } from './copies.ts';
import { queueNameOf } from './names.ts';
import { prefixOf, serverOf, timeoutOf } from './redis-options.ts';
import { QueueScope } from './scope.ts';

/** The second argument of `odradekBackend`. */
export interface BullMqBackendOptions {
  /**
   * The time for which a call is retried while the cluster is unavailable, in milliseconds. Workers and `QueueEvents`
   * retry until they are closed. Default 30,000, or 1,000 if the object's `connection` has `enableOfflineQueue: false`.
   * With an edition, a value that is set also ends the wait for a node that does not respond.
   */
  readonly timeoutMs?: number;
  /** The replication factor of the queues that have to be created. Defaults to that of the cluster. */
  readonly replicationFactor?: number;
  /**
   * Makes `obliterate` also delete the queue's topics and settings, unless it still has jobs, workers or `QueueEvents`.
   * Requires the role `operator`. Default false, because a job that is added during the call can be deleted too.
   */
  readonly deleteOnObliterate?: boolean;
}

const OPTIONS = object({
  timeoutMs: integer(1, 2 ** 31 - 1),
  replicationFactor: integer(1, 32_767),
  deleteOnObliterate: ofType('boolean'),
});

/**
 * Returns a backend factory for BullMQ. With the options of a client, it opens one while any of BullMQ's objects is
 * open. A client that is passed in stays open. Nothing connects to the `connection` of those objects.
 *
 * ```ts
 * setDefaultBackendFactory(odradekBackend({ bootstrap: 'ws://127.0.0.1:7001' }));
 * ```
 *
 * @throws ClientError `INVALID_CONFIG` if an option is invalid
 */
export function odradekBackend(
  client: OdradekOptions | OdradekClient,
  options: BullMqBackendOptions = {},
): BackendFactory {
  check('odradekBackend', OPTIONS, options);
  const shared =
    'internalCluster' in Object(client) ? borrowed(client as OdradekClient) : owned(client as OdradekOptions);
  const servers = new LruMap<string, string>(10_000);
  const factory: BackendFactory = (name, opts, { blocking = false, withBlockingConnection = false } = {}) => {
    const role = withBlockingConnection ? 'worker' : blocking ? 'events' : 'caller';
    // An invalid name must fail before the client has another user.
    const queue = name && queueNameOf(name, prefixOf(opts));
    const connection = new Connection(shared, role, {
      ...options,
      timeoutMs: options.timeoutMs ?? timeoutOf(opts),
      isTimeoutChosen: options.timeoutMs !== undefined,
    });
    const server = serverOf(opts);
    if (queue && server && !servers.has(queue)) servers.set(queue, server);
    if (queue && server && servers.get(queue) !== server)
      connection.cluster.warnOnce(
        `odradek/bullmq: the queue ${name} has two Redis servers in its options, but is one queue here; give each its own prefix`,
      );
    return createBackend(new QueueScope(connection, name, opts));
  };
  warnOfRedis(factory);
  return factory;
}

const borrowed = (client: OdradekClient): SharedClient => ({ open: () => client, close: async () => {} });

/** The process can exit once the application has closed its last object. */
function owned(options: OdradekOptions): SharedClient {
  let client: Odradek | undefined = new Odradek(options);
  let users = 0;
  return {
    open() {
      users++;
      client ??= new Odradek(options);
      return client;
    },
    async close(options) {
      const last = --users === 0 ? client : undefined;
      if (last) client = undefined;
      await last?.close(options);
    },
  };
}
