import { codeOf, ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import { AllocateProducerIds } from '../../protocol/messages/allocate-producer-ids.ts';
import { InitProducerId, type InitProducerIdResponse } from '../../protocol/messages/init-producer-id.ts';
import type { BrokerContext } from '../context.ts';
import { sendToController } from '../forward.ts';
import { ownerOf } from '../group-clients.ts';
import { compatibleFencingError } from '../request-context.ts';
import { serves } from '../serves.ts';

/** The first version of InitProducerId that supports PRODUCER_FENCED. */
const FENCED_SINCE = 4;
const PRODUCER_EPOCH_MAX = 32_767;
/** The timeout for obtaining a block of producer ids. It matches a producer's usual request timeout. */
const ALLOCATION_TIMEOUT_MS = 30_000;
const ATTEMPT_TIMEOUT_MS = 3_000;
/** Transient allocation errors: the broker is about to register or re-register, or the controller is busy. */
const TRANSIENT_ERRORS: ReadonlySet<string> = new Set([
  'BROKER_ID_NOT_REGISTERED',
  'STALE_BROKER_EPOCH',
  'THROTTLING_QUOTA_EXCEEDED',
]);

/**
 * Assigns producer ids from a block reserved for this broker, so the controller is contacted once per block.
 * Ids are never reused: the rest of a block is discarded when the process exits.
 */
class ProducerIdBlock {
  #next = 0;
  #end = 0;
  #refill: Promise<void> | undefined;

  async take(context: BrokerContext): Promise<number> {
    while (this.#next >= this.#end) {
      this.#refill ??= this.#allocate(context).finally(() => {
        this.#refill = undefined;
      });
      await this.#refill;
    }
    return this.#next++;
  }

  async #allocate(context: BrokerContext): Promise<void> {
    const request = { brokerId: context.nodeId, brokerEpoch: context.brokerEpoch() };
    // Retrying after a lost response is safe: the block from the first attempt is never used, which only
    // leaves a gap in the producer ids.
    const options = { isIdempotent: true, attemptTimeoutMs: ATTEMPT_TIMEOUT_MS };
    const block = await sendToController(
      context,
      AllocateProducerIds,
      request,
      ALLOCATION_TIMEOUT_MS,
      options,
    );
    if (block.errorCode !== ERROR_CODE.NONE) throw errorFor(block.errorCode);
    this.#next = block.producerIdStart;
    this.#end = block.producerIdStart + block.producerIdLen;
    context.logger.info({ start: this.#next, end: this.#end }, 'Producer ids allocated');
  }
}

/** The producer id block of each broker. It is keyed by broker because tests run many brokers in one process. */
const blocks = new WeakMap<BrokerContext, ProducerIdBlock>();

/**
 * Assigns an id to a new producer. A producer that sends its existing id gets the next epoch instead, which
 * lets it restart its sequence numbers (KIP-360).
 */
export const initProducerId = serves(InitProducerId, async (context, request, from) => {
  const { transactionalId, producerId, producerEpoch } = request;
  if (transactionalId !== null) {
    const initialized = await context.transactions.initProducer(request, ownerOf(context, from));
    return { ...initialized, errorCode: compatibleFencingError(from, FENCED_SINCE, initialized.errorCode) };
  }
  const block = blocks.get(context) ?? new ProducerIdBlock();
  blocks.set(context, block);
  try {
    if (producerId >= 0 && producerEpoch >= 0 && producerEpoch < PRODUCER_EPOCH_MAX)
      return respond(ERROR_CODE.NONE, producerId, producerEpoch + 1);
    return respond(ERROR_CODE.NONE, await block.take(context), 0);
  } catch (error) {
    // Report transient errors as COORDINATOR_NOT_AVAILABLE, which every client retries.
    if (error instanceof KafkaError && TRANSIENT_ERRORS.has(error.code))
      return respond(ERROR_CODE.COORDINATOR_NOT_AVAILABLE, -1, -1);
    return respond(codeOf(error), -1, -1);
  }
});

function respond(errorCode: number, producerId: number, producerEpoch: number): InitProducerIdResponse {
  return { throttleTimeMs: 0, errorCode, producerId, producerEpoch };
}
