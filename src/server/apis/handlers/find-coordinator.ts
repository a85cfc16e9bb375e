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
  return { nodeId: broker.id, host, port, errorCode: ERROR_CODE.NONE, errorMessage: null };
}
