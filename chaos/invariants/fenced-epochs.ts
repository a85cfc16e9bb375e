import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { Api } from '../../src/core/protocol/api.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import {
  AlterPartition,
  type AlterPartitionRequest,
  type AlterPartitionResponse,
} from '../../src/core/protocol/messages/alter-partition.ts';
import { BrokerHeartbeat } from '../../src/core/protocol/messages/broker-heartbeat.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** These requests carry the epochs that are checked here. */
const WATCHED: ReadonlySet<number> = new Set([BrokerHeartbeat.key, AlterPartition.key]);

interface OfBroker {
  readonly brokerId: number;
  readonly brokerEpoch: number;
}

/** Checks that the controller rejects requests with a broker epoch or leader epoch that it knows to be stale. */
export class FencedEpochs implements Invariant {
  readonly #guard: (check: () => void) => void;

  /** @param guard Runs a check and defers its error, which the node's code might otherwise catch. */
  constructor(guard: (check: () => void) => void) {
    this.#guard = guard;
  }

  attach({ id }: ClusterNode, { controller, store }: OdradekNode): void {
    const handle = controller.handle.bind(controller);
    controller.handle = <Request, Response>(api: Api<Request, Response>, request: Request, ...rest: []) => {
      const known = store.image;
      const result = handle(api, request, ...rest);
      if (!WATCHED.has(api.key)) return result;
      return result.then((response) => {
        this.#guard(() => checkAccepted(`node ${id}`, known, api.key, request, response));
        return response;
      });
    };
  }
}

/** Checks a response against the metadata that the node had when the request arrived. */
function checkAccepted(
  who: string,
  known: MetadataImage,
  apiKey: number,
  request: unknown,
  response: unknown,
): void {
  if ((response as { errorCode: number }).errorCode !== ERROR_CODE.NONE) return;
  const { brokerId, brokerEpoch } = request as OfBroker;
  const { epoch = -1 } = known.brokers.get(brokerId) ?? {};
  if (brokerEpoch < epoch)
    throw new InvariantViolation(
      'stale broker epoch accepted',
      `${who}: broker ${brokerId}, ${brokerEpoch} after ${epoch}`,
    );
  if (apiKey === AlterPartition.key)
    checkAltered(who, known, request as AlterPartitionRequest, response as AlterPartitionResponse);
}

function checkAltered(
  who: string,
  known: MetadataImage,
  { topics }: AlterPartitionRequest,
  response: AlterPartitionResponse,
): void {
  for (const { topicId, partitions } of topics) {
    const responses = response.topics.find((topic) => topic.topicId === topicId)?.partitions ?? [];
    for (const wanted of partitions) {
      const { partitionIndex, leaderEpoch, newIsrWithEpochs } = wanted;
      const current = known.partition(topicId, partitionIndex);
      const result = responses.find((each) => each.partitionIndex === partitionIndex);
      if (!current || result?.errorCode !== ERROR_CODE.NONE) continue;
      const what = `${who}: ${topicId}-${partitionIndex}`;
      if (leaderEpoch < current.leaderEpoch)
        throw new InvariantViolation(
          'stale leader epoch accepted',
          `${what}, epoch ${leaderEpoch} after ${current.leaderEpoch}`,
        );
      // A fetch from before a broker's restart does not show that it still has the records (KIP-903).
      for (const { brokerId, brokerEpoch } of newIsrWithEpochs) {
        const { epoch = -1 } = known.brokers.get(brokerId) ?? {};
        if (brokerEpoch === -1 || brokerEpoch >= epoch || current.isr.includes(brokerId)) continue;
        throw new InvariantViolation(
          'replica added to the ISR with a stale broker epoch',
          `${what}: broker ${brokerId}, ${brokerEpoch} after ${epoch}`,
        );
      }
    }
  }
}
