import { expect, test } from 'vitest';
import { TransactionCoordinator } from '../../../../../src/core/cluster/coordinator/transactions/coordinator.ts';
import { TRANSACTION_LIMITS } from '../../../../../src/core/cluster/coordinator/transactions/limits.ts';
import { ERROR_CODE, KafkaError } from '../../../../../src/core/protocol/errors/errors.ts';
import { PROTOCOL_VERSION } from '../../../../../src/core/protocol/protocol-version.ts';
import { FakeLog, FakeLogger, FakeTime, settled, topicRecords } from '../support/fakes.ts';

const REJECTIONS = 3;

// Raft rejects a proposal immediately while it transfers the leadership, or while too many entries are pending.
test.each(['NOT_CONTROLLER', 'THROTTLING_QUOTA_EXCEEDED'] as const)(
  'after %s, the coordinator pauses before it completes a transaction again',
  async (code) => {
    const time = new FakeTime();
    const log = new FakeLog();
    await log.propose([
      { type: 'CatalogueLevel', level: PROTOCOL_VERSION },
      ...topicRecords('t', 'AQEBAQEBAQEBAQEBAQEBAQ', 1),
    ]);
    let attempts = 0;
    const propose = log.propose.bind(log);
    log.propose = (records) => {
      const completes = records.some(
        (each) => each.type === 'Transaction' && each.state === 'CompleteCommit',
      );
      return completes && ++attempts <= REJECTIONS ? Promise.reject(new KafkaError(code)) : propose(records);
    };
    const written = [{ name: 't', partitions: [{ partitionIndex: 0, errorCode: ERROR_CODE.NONE }] }];
    const coordinator = new TransactionCoordinator({
      log,
      clock: time,
      timers: time,
      logger: new FakeLogger(),
      groups: { decideTransactionalCommit: () => expect.unreachable() },
      // A partition that this node leads, and that already has the marker, responds without any I/O.
      writeMarkers: async (_, { markers }) => ({
        markers: markers.map(({ producerId }) => ({ producerId, topics: written })),
      }),
    });
    coordinator.onLeader(1);
    const transactionalId = 'id';
    const { producerId, producerEpoch } = await coordinator.initProducer({
      transactionalId,
      transactionTimeoutMs: 60_000,
      producerId: -1,
      producerEpoch: -1,
      enable2Pc: false,
      keepPreparedTxn: false,
    });
    const sender = { transactionalId, producerId, producerEpoch };
    const topics = [{ name: 't', partitions: [0] }];
    await coordinator.addPartitions({ transactions: [{ ...sender, verifyOnly: false, topics }] });
    await coordinator.end({ ...sender, committed: true }, true);
    await settled();
    expect(attempts).toBe(1);

    await time.pass(REJECTIONS * TRANSACTION_LIMITS.markerRetryIntervalMs);
    expect(attempts).toBe(REJECTIONS + 1);
    expect(log.committed.transactions.get(transactionalId)?.state).toBe('CompleteCommit');
  },
);
