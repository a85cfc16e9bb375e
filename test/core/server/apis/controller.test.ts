import { beforeEach, describe, expect, it } from 'vitest';
import { UnknownOutcomeError } from '../../../../src/core/cluster/controller/pending-replies.ts';
import { ZERO_UUID } from '../../../../src/core/protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { AllocateProducerIds } from '../../../../src/core/protocol/messages/allocate-producer-ids.ts';
import { BrokerHeartbeat } from '../../../../src/core/protocol/messages/broker-heartbeat.ts';
import { CreateTopics } from '../../../../src/core/protocol/messages/create-topics.ts';
import { DeleteTopics } from '../../../../src/core/protocol/messages/delete-topics.ts';
import { InitProducerId } from '../../../../src/core/protocol/messages/init-producer-id.ts';
import { BROKER_DEFAULTS } from '../../../../src/core/server/apis/context.ts';
import { brokerRoutes } from '../../../../src/core/server/apis/routes.ts';
import { SERVED_APIS } from '../../../support/served-apis.ts';
import { ask, CLIENT, failure, PEER, resetWorld, TOPIC, world } from './support/fake-broker.ts';

beforeEach(resetWorld);

describe('a controller request', () => {
  it('may identify topics to delete by name only', async () => {
    let asked: unknown;
    world.onController = async (_api, request) => {
      asked = request;
      return {};
    };
    const topics = [{ name: null, topicId: TOPIC }];
    await ask(DeleteTopics, { topics, topicNames: ['a'], timeoutMs: 10 });
    expect(asked).toEqual({ topics: [...topics, { name: 'a', topicId: ZERO_UUID }], timeoutMs: 10 });
  });

  const create = { topics: [], timeoutMs: 1_000, validateOnly: false };

  it('is forwarded by any broker with the remaining timeout', async () => {
    world.controllerId = 2;
    await ask(CreateTopics, create);
    expect(world.calls).toEqual([{ how: 'send', api: 'CreateTopics', timeoutMs: 1_000 }]);
  });

  it('is retried while the controller changes', async () => {
    let attempts = 0;
    world.onController = async () => {
      if (++attempts < 4) throw new KafkaError('NOT_CONTROLLER');
      return { done: true };
    };
    const asked = ask(CreateTopics, create);
    await world.time.pass(500);
    expect(await asked).toEqual({ done: true });
    expect(attempts).toBe(4);
  });

  it('fails when no controller responds in time', async () => {
    world.onController = async () => {
      throw new KafkaError('NOT_CONTROLLER');
    };
    const asked = ask(CreateTopics, create).catch((error: unknown) => error);
    await world.time.pass(1_100);
    expect(await asked).toEqual(failure('REQUEST_TIMED_OUT'));
    expect(world.time.nowMs).toBe(2_100);
    expect(world.logger.lines.at(-1)).toMatchObject({ message: 'Rejected a request' });
  });

  it('is not retried when it may have been executed', async () => {
    world.onController = async () => {
      throw Object.assign(new Error('gone'), { maybeExecuted: true });
    };
    await expect(ask(CreateTopics, create)).rejects.toEqual(failure('REQUEST_TIMED_OUT'));
    expect(world.calls).toHaveLength(1);
  });

  it('is not retried when the controller lost leadership with the change in flight', async () => {
    world.onController = async () => {
      throw new UnknownOutcomeError();
    };
    await expect(ask(CreateTopics, create)).rejects.toEqual(failure('REQUEST_TIMED_OUT'));
    await expect(ask(CreateTopics, create, PEER)).rejects.toEqual(failure('REQUEST_TIMED_OUT'));
    expect(world.calls).toHaveLength(2);
  });

  it('never waits longer than the config allows', async () => {
    await ask(CreateTopics, { ...create, timeoutMs: 10 ** 9 });
    expect(world.calls[0]?.timeoutMs).toBe(BROKER_DEFAULTS.controllerTimeoutMsMax);
  });

  it('is not forwarded twice', async () => {
    world.onController = async () => {
      throw new KafkaError('NOT_CONTROLLER');
    };
    await expect(ask(CreateTopics, create, PEER)).rejects.toEqual(failure('NOT_CONTROLLER'));
    expect(world.calls).toMatchObject([{ how: 'handle' }]);
  });

  it('of an inter-broker API is never forwarded', async () => {
    world.onController = async () => {
      throw new KafkaError('NOT_CONTROLLER');
    };
    const request = {
      brokerId: 2,
      brokerEpoch: 102,
      currentMetadataOffset: 1,
      wantFence: false,
      wantShutDown: false,
      catalogueVersion: 3,
      offlineReplicas: [],
    };
    await expect(ask(BrokerHeartbeat, request, PEER)).rejects.toEqual(failure('NOT_CONTROLLER'));
    expect(world.calls).toMatchObject([{ how: 'handle', api: 'BrokerHeartbeat' }]);
  });
});

describe('InitProducerId', () => {
  const init = (producerId = -1, producerEpoch = -1, transactionalId: string | null = null) => ({
    transactionalId,
    transactionTimeoutMs: 0,
    producerId,
    producerEpoch,
  });

  it('hands out ids from one block, which parallel producers share', async () => {
    const handler = brokerRoutes(world.context, SERVED_APIS).find(
      ({ api }) => api === InitProducerId,
    )?.handler;
    let block = 1_000;
    world.onController = async (_api, request) => {
      expect(request).toEqual({ brokerId: 1, brokerEpoch: 101, pool: 0 });
      block += 1_000;
      return { throttleTimeMs: 0, errorCode: 0, producerIdStart: block, producerIdLen: 2 };
    };
    const replies = await Promise.all([0, 1, 2].map(() => handler?.(init(), CLIENT)));
    expect(replies.map((reply) => (reply as { producerId: number }).producerId)).toEqual([
      2_000, 2_001, 3_000,
    ]);
    expect(world.calls.map(({ api }) => api)).toEqual([AllocateProducerIds.name, AllocateProducerIds.name]);
  });

  it('retries after a lost response, because a gap in the ids is harmless', async () => {
    let attempts = 0;
    world.onController = async () => {
      if (++attempts === 1) throw Object.assign(new Error('gone'), { maybeExecuted: true });
      return { errorCode: 0, producerIdStart: 70, producerIdLen: 1 };
    };
    const asked = ask(InitProducerId, init());
    await world.time.pass(100);
    expect(await asked).toMatchObject({ errorCode: 0, producerId: 70 });
    expect(world.calls[0]?.timeoutMs).toBe(3_000);
  });

  it('raises the epoch of a known producer, and gives a new id when epochs run out (KIP-360)', async () => {
    expect(await ask(InitProducerId, init(7, 3))).toMatchObject({
      errorCode: 0,
      producerId: 7,
      producerEpoch: 4,
    });
    world.onController = async () => ({ errorCode: 0, producerIdStart: 50, producerIdLen: 1 });
    expect(await ask(InitProducerId, init(7, 32_767))).toMatchObject({ producerId: 50, producerEpoch: 0 });
  });

  it('leaves transactional producers to the coordinator, and returns a retriable error while the broker registers', async () => {
    expect(await ask(InitProducerId, init(-1, -1, 'tx'))).toMatchObject({
      errorCode: ERROR_CODE.NOT_COORDINATOR,
    });
    for (const errorCode of [ERROR_CODE.STALE_BROKER_EPOCH, ERROR_CODE.BROKER_ID_NOT_REGISTERED]) {
      world.onController = async () => ({ errorCode, producerIdStart: 0, producerIdLen: 0 });
      expect(await ask(InitProducerId, init())).toMatchObject({
        errorCode: ERROR_CODE.COORDINATOR_NOT_AVAILABLE,
      });
    }
  });
});
