/** Sends a transactional producer's requests to the coordinator, retrying for up to `maxBlockMs`. */

import { failureIn } from '../../protocol/access/denials.ts';
import type { Api } from '../../protocol/api.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { EndTxn } from '../../protocol/messages/end-txn.ts';
import { InitProducerId } from '../../protocol/messages/init-producer-id.ts';
import {
  TxnOffsetCommit,
  type TxnOffsetCommitRequest,
  type TxnOffsetCommitResponse,
} from '../../protocol/messages/txn-offset-commit.ts';
import { check, retryChange } from '../admin/retry.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { Consumed } from '../consumer/offset-committer.ts';
import { ClientError } from '../errors.ts';
import { addTo } from '../grouping.ts';
import { throwIfAborted } from '../waiting.ts';
import type { ProducerLimits } from './options.ts';
import type { ProducerIdentity } from './transaction-core.ts';

export class TransactionRequests {
  readonly #cluster: Cluster;
  readonly #transactionalId: string;
  readonly #limits: ProducerLimits;

  constructor(cluster: Cluster, transactionalId: string, limits: ProducerLimits) {
    this.#cluster = cluster;
    this.#transactionalId = transactionalId;
    this.#limits = limits;
  }

  /**
   * Obtains a producer id and epoch. This fences any previous producer with the same transactional id and
   * aborts its transaction.
   */
  initialize(signal: AbortSignal | undefined): Promise<ProducerIdentity> {
    const { transactionTimeoutMs } = this.#limits;
    const request = {
      transactionalId: this.#transactionalId,
      transactionTimeoutMs,
      producerId: -1,
      producerEpoch: -1,
    };
    return this.#send(InitProducerId, request, errorCodeOf, signal);
  }

  /**
   * Commits or aborts the transaction and returns the id and epoch for the next one. The request is
   * idempotent. `onUnconfirmed` is called for each failed attempt that may have taken effect.
   */
  end(
    producer: ProducerIdentity,
    committed: boolean,
    signal: AbortSignal | undefined,
    onUnconfirmed: () => void,
  ): Promise<ProducerIdentity> {
    const { producerId, producerEpoch } = producer;
    const request = { transactionalId: this.#transactionalId, producerId, producerEpoch, committed };
    return this.#send(EndTxn, request, errorCodeOf, signal, onUnconfirmed);
  }

  /** Sends TxnOffsetCommit, which implicitly adds the group to the transaction (KIP-890). */
  async commitOffsets(
    producer: ProducerIdentity,
    consumed: Consumed,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const { groupId, identity, commits, hasTopicIds, omitsDeleted } = consumed;
    const ids = new Map(hasTopicIds ? commits.map(({ topic, topicId }) => [topic, topicId]) : []);
    const topics = new Map<string, PartitionCommit[]>();
    for (const { topic, partition, offset, leaderEpoch, metadata } of commits)
      addTo(topics, topic, {
        partitionIndex: partition,
        committedOffset: offset,
        committedLeaderEpoch: leaderEpoch,
        committedMetadata: metadata,
      });
    const request = {
      transactionalId: this.#transactionalId,
      groupId,
      producerId: producer.producerId,
      producerEpoch: producer.producerEpoch,
      generationIdOrMemberEpoch: identity.epoch,
      memberId: identity.memberId,
      groupInstanceId: identity.instanceId,
      topics: [...topics].map(([name, partitions]) => ({
        name,
        topicId: ids.get(name) ?? ZERO_UUID,
        partitions,
      })),
    };
    await this.#send(TxnOffsetCommit, request, (response) => firstErrorOf(response, omitsDeleted), signal);
  }

  /** Sends a request to the coordinator with retries. All transaction requests are safe to repeat. */
  #send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    errorOf: (response: Response) => number,
    signal: AbortSignal | undefined,
    onUnconfirmed?: () => void,
  ): Promise<Response> {
    const { coordinators, metadata, runtime } = this.#cluster;
    const { maxBlockMs, requestTimeoutMs } = this.#limits;
    const deadlineMs = runtime.clock.monotonicMs() + maxBlockMs;
    const { resets } = metadata.history;
    const attempt = async ({ isAbandoned }: Attempt) => {
      // Stop retrying if the cluster was restored or replaced since the first attempt, because the producer
      // id in the request is no longer valid. InitProducerId is exempt, because it requests a new id.
      if (api.key !== InitProducerId.key && metadata.history.resets !== resets) throw clusterResetError();
      const leftMs = Math.max(1, deadlineMs - runtime.clock.monotonicMs());
      const timeoutMs = Math.min(requestTimeoutMs, leftMs);
      let isFound = false;
      try {
        const response = await coordinators.send(this.#transactionalId, api, request, errorOf, {
          timeoutMs,
          isAbandoned,
          onFound: () => {
            throwIfAborted(signal);
            isFound = true;
          },
        });
        check(failureIn(response, errorOf(response)));
        return response;
      } catch (error) {
        // After an abort, the producer may already be in its next transaction.
        if (isFound && !signal?.aborted && mayHaveTakenEffect(error)) onUnconfirmed?.();
        throw error;
      }
    };
    return retryChange(this.#cluster, deadlineMs, undefined, attempt, signal);
  }
}

export const clusterResetError = (): ClientError =>
  new ClientError('TRANSACTION_FAILED', 'the cluster was restored or replaced during the transaction');

/** NOT_COORDINATOR counts too, because a deposed controller may have appended the decision before it responded. */
const mayHaveTakenEffect = (error: unknown): boolean =>
  error instanceof KafkaError && error.retriable && error.code !== 'BROKER_NOT_AVAILABLE';

const errorCodeOf = ({ errorCode }: { readonly errorCode: number }): number => errorCode;

type PartitionCommit = TxnOffsetCommitRequest['topics'][number]['partitions'][number];

/** Returns the first partition error code in the response, or 0 if there is none. */
const firstErrorOf = ({ topics }: TxnOffsetCommitResponse, omitsDeleted = false): number =>
  topics
    .flatMap(({ partitions }) => partitions.map(errorCodeOf))
    .find((code) => code !== ERROR_CODE.NONE && !(omitsDeleted && code === ERROR_CODE.UNKNOWN_TOPIC_ID)) ??
  ERROR_CODE.NONE;
