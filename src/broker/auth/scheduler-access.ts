/**
 * Keeps clients from borrowing the authority of the scheduler, which writes without ACL checks. A principal can
 * name only topics that it may write as the targets of a delay topic, and cannot use a node's transactions.
 */

import { itemsOf } from '../../metadata/topic-config-definition.ts';
import type { AnyApi } from '../../protocol/api.ts';
import { KafkaError } from '../../protocol/errors.ts';
import { NODE_TRANSACTION_PREFIX } from '../../scheduler/transactional-writer.ts';
import { isPeer } from '../request-context.ts';
import type { ServedApi } from '../serves.ts';

type Handler = ServedApi['handler'];

interface Configured {
  readonly configs: readonly {
    readonly name: string;
    readonly value: string | null;
    readonly configOperation?: number;
  }[];
}

const CONFIG_APIS: ReadonlySet<string> = new Set(['CreateTopics', 'AlterConfigs', 'IncrementalAlterConfigs']);
/** Kafka's AlterConfigOp.OpType for removing items from a list. */
const SUBTRACT = 3;

/** Adds these checks to the handler of an API, if they concern it. */
export function protectingScheduler({ name, access }: AnyApi, handler: Handler): Handler {
  if (CONFIG_APIS.has(name)) return checkingTargets(name, handler);
  const usesTransactions =
    access !== 'everybody' &&
    access.some(({ on, operation }) => on === 'transactionalId' && operation === 'write');
  if (!usesTransactions) return handler;
  return (context, request, from) => {
    const { transactionalId, v3AndBelowTransactionalId } = request as Record<
      string,
      string | null | undefined
    >;
    if ((transactionalId ?? v3AndBelowTransactionalId)?.startsWith(NODE_TRANSACTION_PREFIX) && !isPeer(from))
      throw new KafkaError(
        'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
        `transactional ids that start with ${NODE_TRANSACTION_PREFIX} are reserved for nodes`,
      );
    return handler(context, request, from);
  };
}

function checkingTargets(apiName: string, handler: Handler): Handler {
  return (context, request, from) => {
    const { topics, resources } = request as Record<string, readonly Configured[] | undefined>;
    const denied = (topics ?? resources ?? [])
      .flatMap(({ configs }) => configs)
      .filter(({ name, configOperation }) => name === 'delay.targets' && configOperation !== SUBTRACT)
      .flatMap(({ value }) => itemsOf(value ?? ''))
      .find((target) => !context.access.may(from, 'write', 'topic', target));
    if (denied === undefined) return handler(context, request, from);
    context.audit.denied(apiName, from, [{ operation: 'write', resourceType: 'topic', resource: denied }]);
    throw new KafkaError(
      'TOPIC_AUTHORIZATION_FAILED',
      `naming ${JSON.stringify(denied.slice(0, 249))} in delay.targets requires the WRITE permission on that topic`,
    );
  };
}
