import { expect } from 'vitest';
import { GroupCoordinator } from '../../../src/core/cluster/coordinator/coordinator.ts';
import type { GroupLimits } from '../../../src/core/cluster/coordinator/limits.ts';
import { TransactionCoordinator } from '../../../src/core/cluster/coordinator/transactions/coordinator.ts';
import type { MetadataImage } from '../../../src/core/cluster/metadata/image.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../src/core/cluster/metadata/snapshot.ts';
import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../../src/node/metadata.ts';
import { ShareCoordinator } from '../../../src/queues/coordinator/coordinator.ts';
import { sharePartitionOf } from '../../../src/queues/metadata/sections/share-state.ts';
import type { WriteShareStateRequest } from '../../../src/queues/protocol/messages/write-share-state.ts';
import {
  FakeLog,
  FakeLogger,
  FakeTime,
  fakeRandom,
  topicRecords,
} from '../../core/cluster/coordinator/support/fakes.ts';

export const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
export const OTHER_TOPIC = 'AgICAgICAgICAgICAgICAg';
export const KAFKA_CLIENT = { clientId: 'c', clientHost: 'h', connectionId: 1, usesServerTimeouts: false };

type Write = WriteShareStateRequest['partitions'][number];

/** Starts both coordinators in virtual time, with a topic `t` of two partitions. The default group is `g`. */
export async function shareWorld(limits: Partial<GroupLimits> = {}) {
  const [log, time, logger] = [new FakeLog(), new FakeTime(), new FakeLogger()];
  const ports = { log, clock: time, timers: time, random: fakeRandom, logger };
  const coordinator = new GroupCoordinator({ ...ports, limits });
  const shares = new ShareCoordinator({ ...ports, groups: coordinator });
  const transactions = new TransactionCoordinator({
    ...ports,
    groups: coordinator,
    writeMarkers: () => new Promise(() => {}),
  });
  await log.propose([{ type: 'CatalogueLevel', level: PROTOCOL_VERSION }, ...topicRecords('t', TOPIC, 2)]);
  coordinator.onLeader();
  transactions.onLeader(1);

  const beat = (
    memberId: string,
    memberEpoch: number,
    subscribedTopicNames: string[] | null = null,
    { groupId = 'g', client = KAFKA_CLIENT } = {},
  ) => shares.heartbeat({ groupId, memberId, memberEpoch, rackId: null, subscribedTopicNames }, client);
  const state = (partition = 0, groupId = 'g') => sharePartitionOf(log.committed, groupId, TOPIC, partition);
  let sequence = 0;
  const writeOf = (fields: Partial<Write> = {}): Write => ({
    groupId: 'g',
    topicId: TOPIC,
    partition: 0,
    leaderEpoch: 0,
    stateEpoch: state(fields.partition, fields.groupId)?.stateEpoch ?? -1,
    sequence: ++sequence,
    startOffset: 0,
    ranges: [],
    ...fields,
  });
  const write = async (fields: Partial<Write>) =>
    (await shares.write({ partitions: [writeOf(fields)] })).partitions[0];
  const configure = (name: string, value: string) =>
    log.propose([{ type: 'GroupConfig', groupId: 'g', name, value }]);
  const reset = (startOffset: number) =>
    shares.alterOffsets(
      { groupId: 'g', topics: [{ topicName: 't', partitions: [{ partitionIndex: 0, startOffset }] }] },
      null,
    );

  /** Checks that replaying the encoded log and loading a snapshot both give the coordinator's share state. */
  function expectReplicable(): void {
    const { committed, proposals } = log;
    const replayed = proposals.reduce(
      (image, records) =>
        image.apply(
          METADATA_FORMAT.decode(METADATA_FORMAT.encode(records, PROTOCOL_VERSION)),
          image.index + 1,
        ),
      EMPTY_IMAGE,
    );
    const loaded = decodeSnapshot(
      Buffer.concat([...encodeSnapshot(committed)]),
      committed.index,
      EMPTY_IMAGE,
    );
    const partsOf = (image: MetadataImage) => [
      [image.shareStates, image.shareRateIntervals, image.groupConfigs, image.groups].map((map) =>
        map.toJS(),
      ),
      [image.sharePartitionCount, image.shareRangeCount],
    ];
    for (const image of [replayed, loaded]) expect(partsOf(image)).toEqual(partsOf(committed));
  }

  return {
    log,
    time,
    logger,
    coordinator,
    shares,
    transactions,
    beat,
    state,
    writeOf,
    write,
    configure,
    reset,
    expectReplicable,
  };
}
