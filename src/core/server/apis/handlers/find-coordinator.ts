import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  FindCoordinator,
  type FindCoordinatorResponse,
} from '../../../protocol/messages/find-coordinator.ts';
import { type BrokerContext, listenerOf } from '../context.ts';
import type { RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';

const GROUP_KEY = 0;
const TRANSACTION_KEY = 1;

const KAFKAJS_VERSION = 2;
/** A node id that no metadata lists. Java subtracts the id of a coordinator from 2^31 - 1, so it must be lower. */
const UNLISTED_ID = 2 ** 30;

/** The brokers that were fenced at the previous lookup on each connection of kafkajs. */
const fencedByCaller = new WeakMap<RequestContext['caller'], readonly number[]>();

type Coordinator = FindCoordinatorResponse['coordinators'][number];

/** Finds the coordinator, which is the active controller for all groups and transactions. */
export const findCoordinator = serves(FindCoordinator, (context, { key, keyType, coordinatorKeys }, from) => {
  const find = (each: string) => ({ key: each, ...coordinatorOf(context, from, keyType) });
  const coordinators = coordinatorKeys.map(find);
  const single = coordinatorKeys.length === 0 ? find(key) : undefined;
  return { throttleTimeMs: 0, ...single, coordinators };
});

function coordinatorOf(
  context: BrokerContext,
  from: RequestContext,
  keyType: number,
): Omit<Coordinator, 'key'> {
  const nobody = { nodeId: -1, host: '', port: -1 };
  if (keyType !== GROUP_KEY && keyType !== TRANSACTION_KEY) {
    const errorMessage = `key type ${keyType} is not supported; use ${GROUP_KEY} (group) or ${TRANSACTION_KEY} (transaction)`;
    return { ...nobody, errorCode: ERROR_CODE.INVALID_REQUEST, errorMessage };
  }
  const controllerId = context.controller.controllerId();
  const broker = controllerId === undefined ? undefined : context.image().brokers.get(controllerId);
  const listener = broker && listenerOf(broker, from);
  if (!broker || !listener) {
    const errorMessage = broker
      ? `the active controller, node ${broker.id}, has no listener ${from.caller.listener}`
      : 'no active controller is known; retry shortly';
    return { ...nobody, errorCode: ERROR_CODE.COORDINATOR_NOT_AVAILABLE, errorMessage };
  }
  const { host, port } = listener;
  const nodeId = keyType === TRANSACTION_KEY && isKafkajsOutdated(context, from) ? UNLISTED_ID : broker.id;
  return { nodeId, host, port, errorCode: ERROR_CODE.NONE, errorMessage: null };
}

/**
 * True for the first lookup on a connection of kafkajs since a broker was fenced. kafkajs looks up the coordinator for
 * each step of a transaction, at a random broker of its cached metadata. It doubles its backoff whenever that one is
 * down, and never refreshes the cache for that reason, so its transactions would keep pausing for up to a minute.
 * An unlisted node id makes it refresh. Other clients that resemble it connect to the host and port, which are real.
 */
function isKafkajsOutdated({ image }: BrokerContext, { caller, apiVersion }: RequestContext): boolean {
  if (caller.encoding !== 'kafka' || apiVersion !== KAFKAJS_VERSION || caller.namesSoftware) return false;
  const fenced = image()
    .sortedBrokers()
    .flatMap(({ id, fenced }) => (fenced ? [id] : []));
  const known = fencedByCaller.get(caller) ?? fenced;
  fencedByCaller.set(caller, fenced);
  return fenced.some((id) => !known.includes(id));
}
