import { nodeDigests } from '../../../platform/crypto/digests.ts';
import { codeOf, ERROR_CODE, errorFor, KafkaError } from '../../../protocol/errors/errors.ts';
import { AllocateProducerIds, ID_POOL } from '../../../protocol/messages/allocate-producer-ids.ts';
import { InitProducerId, type InitProducerIdResponse } from '../../../protocol/messages/init-producer-id.ts';
import { NODE } from '../../../security/principal.ts';
import { ownedProducerId, ownsProducerId } from '../../../security/producer-ids.ts';
import { holderOf } from '../auth/producer-access.ts';
import type { BrokerContext } from '../context.ts';
import { sendToController } from '../forward.ts';
import { ownerOf } from '../group-clients.ts';
import { compatibleFencingError, type RequestContext } from '../request-context.ts';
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
  readonly #pool: number;
  #next = 0;
  #end = 0;
  #refill: Promise<void> | undefined;

  constructor(pool: number) {
    this.#pool = pool;
  }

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
    const request = { brokerId: context.nodeId, brokerEpoch: context.brokerEpoch(), pool: this.#pool };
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
    context.logger.info({ pool: this.#pool, start: this.#next, end: this.#end }, 'Producer ids allocated');
  }
}

/** The blocks of each broker, by pool. They are keyed by broker because tests run many brokers in one process. */
const blocks = new WeakMap<BrokerContext, ProducerIdBlock[]>();

/**
 * Assigns an id to a new producer. A producer that sends its own id gets the next epoch instead, which
 * lets it restart its sequence numbers (KIP-360).
 */
export const initProducerId = serves(InitProducerId, async (context, request, from) => {
  const { transactionalId, producerId, producerEpoch } = request;
  const holder = holderOf(context, from);
  if (transactionalId !== null) {
    const initialized = await context.transactions.initProducer(request, ownerOf(context, from), holder);
    return { ...initialized, errorCode: compatibleFencingError(from, FENCED_SINCE, initialized.errorCode) };
  }
  const isOwn =
    holder === null ||
    !context.image().producerIdOwnership ||
    ownsProducerId(nodeDigests, holder, producerId);
  if (isOwn && producerId >= 0 && producerEpoch >= 0 && producerEpoch < PRODUCER_EPOCH_MAX)
    return respond(ERROR_CODE.NONE, producerId, producerEpoch + 1);
  try {
    return respond(ERROR_CODE.NONE, await newProducerId(context, from, holder), 0);
  } catch (error) {
    // Report transient errors as COORDINATOR_NOT_AVAILABLE, which every client retries.
    if (error instanceof KafkaError && TRANSIENT_ERRORS.has(error.code))
      return respond(ERROR_CODE.COORDINATOR_NOT_AVAILABLE, -1, -1);
    return respond(codeOf(error), -1, -1);
  }
});

async function newProducerId(
  context: BrokerContext,
  from: RequestContext,
  holder: string | null,
): Promise<number> {
  const { access, image, catchUp } = context;
  const ofBroker = blocks.get(context) ?? Object.values(ID_POOL).map((pool) => new ProducerIdBlock(pool));
  blocks.set(context, ofBroker);
  const take = (pool: number) => (ofBroker[pool] as ProducerIdBlock).take(context);
  if (!image().producerIdOwnership) {
    try {
      return await take(ID_POOL.beforeOwnership);
    } catch (error) {
      if (error instanceof KafkaError && error.code === 'STALE_BROKER_EPOCH')
        await catchUp.confirm({ until: (next) => next.producerIdOwnership !== null }).catch(() => {});
      if (!image().producerIdOwnership) throw error;
    }
  }
  if (holder === null && !access.isEnabled) return take(ID_POOL.unowned);
  const serial = await take(access.writesOnlyByKey(from) ? ID_POOL.endUsers : ID_POOL.services);
  return ownedProducerId(nodeDigests, holder ?? NODE, serial);
}

function respond(errorCode: number, producerId: number, producerEpoch: number): InitProducerIdResponse {
  return { throttleTimeMs: 0, errorCode, producerId, producerEpoch };
}
