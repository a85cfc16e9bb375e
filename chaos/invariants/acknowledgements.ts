import { readInt32 } from '../../src/core/protocol/bytes/bytes.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import { FIELD, RECORD_BATCH_HEADER_BYTES } from '../../src/core/protocol/records/record-batch.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';

const ACKS_ALL = -1;

export interface Acknowledged {
  readonly topicId: string;
  readonly partition: number;
  /** All records below this offset were acknowledged as durable. */
  readonly endOffset: number;
}

/**
 * Reports `acks=all` acknowledgements. They are observed on the broker, because a producer knows topics only
 * by name and its response may arrive after the topic was deleted and re-created.
 */
export class Acknowledgements implements Invariant {
  readonly #onAcknowledged: (acknowledged: Acknowledged) => void;
  /** The acknowledgements of the current event, by node id. */
  readonly #fresh = new Map<number, Acknowledged[]>();

  /** @param onAcknowledged Called after the event, once all of its effects on the node are visible. */
  constructor(onAcknowledged: (acknowledged: Acknowledged) => void) {
    this.#onAcknowledged = onAcknowledged;
  }

  attach({ id }: ClusterNode, { replicas }: OdradekNode): void {
    const fresh: Acknowledged[] = [];
    this.#fresh.set(id, fresh);
    const produce = replicas.produce.bind(replicas);
    replicas.produce = (topicId, partition, records, acks, ...rest) => {
      const produced = produce(topicId, partition, records, acks, ...rest);
      const [batch] = records;
      if (acks !== ACKS_ALL || !batch || batch.length < RECORD_BATCH_HEADER_BYTES) return produced;
      // The request's memory is released with its response.
      const offsets = readInt32(batch, FIELD.lastOffsetDelta) + 1;
      void Promise.resolve(produced).then(({ errorCode, baseOffset }) => {
        if (errorCode === ERROR_CODE.NONE)
          fresh.push({ topicId, partition, endOffset: baseOffset + offsets });
      });
      return produced;
    };
  }

  check({ id }: ClusterNode): void {
    for (const acknowledged of this.#fresh.get(id)?.splice(0) ?? []) this.#onAcknowledged(acknowledged);
  }
}
