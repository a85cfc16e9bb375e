/** Delivers the Produce requests of a node's own transactional writers. */

import { produce } from '../broker/apis/produce.ts';
import type { BrokerContext } from '../broker/context.ts';
import type { RequestContext } from '../broker/request-context.ts';
import { Produce, type ProduceResponse } from '../protocol/messages/produce.ts';
import type { WriterHost } from '../scheduler/transactional-writer.ts';
import { NODE } from '../security/principal.ts';
import type { Peers } from './peers.ts';

/** Local requests go through the Produce handler too, so that the same validation applies on every leader. */
export function nodeProducer(
  nodeId: number,
  peers: Peers,
  context: () => BrokerContext,
): WriterHost['produce'] {
  const self = localCaller(nodeId);
  return async (leaderId, request) =>
    leaderId === nodeId
      ? ((await produce.handler(context(), request, self)) as ProduceResponse)
      : await peers.call('produce', leaderId, Produce, request, request.timeoutMs);
}

/** Returns the identity with which a node calls its own handlers. */
export function localCaller(nodeId: number): RequestContext {
  const clientId = `node-${nodeId}`;
  return {
    clientId,
    apiVersion: Produce.maxVersion,
    reserveResponse: (bytesMax) => bytesMax,
    caller: {
      connectionId: -1,
      remote: 'local',
      listener: '',
      encoding: 'websocket',
      isEncrypted: false,
      principal: { type: NODE, name: clientId },
      closed: false,
      identify() {},
      handOver() {},
      onClose() {},
      close() {},
    },
  };
}
