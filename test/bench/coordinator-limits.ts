/**
 * `make bench ONLY=limits`: the memory and the periodic work of a controller that is at the default limits of groups and
 * transactional ids. The longest step matters most: a controller that blocks for a second loses its leadership.
 * Times are the CPU time of this process, including the threads of its garbage collector.
 */

import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { GroupCoordinator } from '../../src/core/cluster/coordinator/coordinator.ts';
import { GROUP_LIMITS } from '../../src/core/cluster/coordinator/limits.ts';
import { TransactionCoordinator } from '../../src/core/cluster/coordinator/transactions/coordinator.ts';
import { TRANSACTION_LIMITS } from '../../src/core/cluster/coordinator/transactions/limits.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../src/core/cluster/metadata/records.ts';
import { decodeSnapshot, encodeSnapshot } from '../../src/core/cluster/metadata/snapshot.ts';
import { PrometheusMeter } from '../../src/core/platform/metrics/prometheus.ts';
import { PROTOCOL_VERSION } from '../../src/core/protocol/protocol-version.ts';
import { EMPTY_IMAGE } from '../../src/node/metadata.ts';
import {
  FakeLog,
  FakeTime,
  fakeRandom,
  settled,
  topicRecords,
} from '../core/cluster/coordinator/support/fakes.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const OTHER_TOPIC = 'AgICAgICAgICAgICAgICAg';
const PARTITIONS = 3;
const START_MS = Date.UTC(2026, 0, 1);
const { groupsMax, groupTickIntervalMs } = GROUP_LIMITS;
const { transactionalIdsMax } = TRANSACTION_LIMITS;

const time = new FakeTime();
time.nowMs = START_MS + transactionalIdsMax;
const log = new FakeLog();
const meter = new PrometheusMeter(time);
const ports = { log, meter, clock: time, timers: time, random: fakeRandom, logger: silentLogger };
const groups = new GroupCoordinator(ports);
const transactions = new TransactionCoordinator({
  ...ports,
  groups,
  writeMarkers: () => Promise.resolve({ markers: [] }),
});

console.log(`${groupsMax} groups with ${PARTITIONS} offsets each, ${transactionalIdsMax} transactional ids`);
const snapshot = await writeSnapshot(filledImage());
await measure('restore the snapshot', () => {
  log.committed = decodeSnapshot(snapshot, 1, EMPTY_IMAGE);
  log.lose();
  return true;
});
globalThis.gc?.();
console.log(
  `heap ${megabytes(process.memoryUsage().heapUsed)} MB, snapshot ${megabytes(snapshot.length)} MB`,
);
await measure('take over', () => {
  groups.onLeader();
  transactions.onLeader(1);
  return true;
});
await measure('30 s of expiry scans', async (step) => {
  await time.pass(groupTickIntervalMs);
  return step * groupTickIntervalMs >= 30_000;
});
await measure('1,000 new ids, each evicting one', async (step) => {
  const fresh = { producerId: -1, producerEpoch: -1, enable2Pc: false, keepPreparedTxn: false };
  const request = { ...fresh, transactionalId: `new ${step}`, transactionTimeoutMs: 60_000 };
  const { errorCode } = await transactions.initProducer(request);
  if (errorCode !== 0) throw new Error(`a new id was rejected with error ${errorCode}`);
  return step === 1000;
});
await measure('3 scrapes of the metrics', async (step) => (await meter.scrape()) && step === 3);
await measureListing('list the groups', () => groups.listGroups({ statesFilter: [], typesFilter: [] }));
await measureListing('list transactions by a pattern', () =>
  transactions.list({
    stateFilters: [],
    producerIdFilters: [],
    durationFilter: -1,
    transactionalIdPattern: 'new .*',
  }),
);
await measure('delete a topic without offsets', () => {
  log.committed.apply([{ type: 'RemoveTopic', topicId: OTHER_TOPIC }], log.committed.index + 1);
  return true;
});

function filledImage(): MetadataImage {
  const topics = [...topicRecords('read', TOPIC, PARTITIONS), ...topicRecords('other', OTHER_TOPIC, 1)];
  let image = EMPTY_IMAGE.apply([{ type: 'CatalogueLevel', level: PROTOCOL_VERSION }, ...topics], 1);
  const add = (...records: MetadataRecord[]) => {
    image = image.apply(records, image.index + 1);
  };
  const committed = { topicId: TOPIC, offset: 1, leaderEpoch: 0, metadata: '', commitTimestampMs: START_MS };
  const commits = Array.from({ length: PARTITIONS }, (_, partition) => ({ ...committed, partition }));
  for (let n = 0; n < groupsMax; n++) {
    const groupId = `console-consumer-${n}`;
    add({ type: 'CreateGroup', groupId, owner: `User:${n % 4}` }, { type: 'GroupOffsets', groupId, commits });
  }
  for (let n = 0; n < transactionalIdsMax; n++) {
    const producerId = 2 ** 40 + n;
    add({
      type: 'Transaction',
      transactionalId: `orders-to-warehouse-sink-${n % 16}-${n}`,
      producerId,
      producerEpoch: 1,
      previous: { producerId, producerEpoch: 0 },
      timeoutMs: 60_000,
      state: 'CompleteCommit',
      startedMs: START_MS + n,
      changedMs: START_MS + n,
      partitions: [],
      groupIds: [],
      transactionVersion: 2,
      marker: null,
      owner: `User:${n % 4}`,
    });
  }
  return image;
}

async function writeSnapshot(image: MetadataImage): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  const remaining = encodeSnapshot(image);
  await measure('write a snapshot', () => {
    const { done = false, value } = remaining.next();
    if (!done) parts.push(value);
    return done;
  });
  return Buffer.concat(parts);
}

async function measureListing(name: string, list: () => Promise<unknown>): Promise<void> {
  let isDone = false;
  let resume = (): void => {
    void list().then(() => {
      isDone = true;
    });
  };
  time.soon = (next) => {
    resume = next;
  };
  await measure(name, async () => {
    resume();
    await settled();
    return isDone;
  });
}

/** Takes steps, counted from 1, until one returns true. */
async function measure(name: string, takeStep: (step: number) => boolean | Promise<boolean>): Promise<void> {
  globalThis.gc?.();
  const stepsMs: number[] = [];
  for (let isDone = false; !isDone; await settled()) {
    const before = process.cpuUsage();
    isDone = await takeStep(stepsMs.length + 1);
    const { user, system } = process.cpuUsage(before);
    stepsMs.push((user + system) / 1000);
  }
  const totalMs = stepsMs.reduce((sum, ms) => sum + ms, 0);
  console.log(
    `${name}: ${totalMs.toFixed(0)} ms, longest of ${stepsMs.length} steps ${Math.max(...stepsMs).toFixed(0)} ms`,
  );
}

function megabytes(bytes: number): string {
  return (bytes / 1e6).toFixed(0);
}
