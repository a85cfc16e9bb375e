/** The files and records with which feature level 25 recognizes a wrong node. A later release must read them as they are. */

import { expect, test } from 'vitest';
import { SimWorld } from '../../chaos/sim/world.ts';
import { brokers } from '../../src/core/cluster/metadata/sections/brokers.ts';
import { removedBrokers } from '../../src/core/cluster/metadata/sections/removed-brokers.ts';
import { LogRuns } from '../../src/core/server/membership/log-runs.ts';
import { readStoredTime } from '../../src/core/server/time/stored-time.ts';
import { writeAtomically } from '../../src/core/storage/log/files/file-helpers.ts';
import { FilePool } from '../../src/core/storage/log/files/file-pool.ts';
import { LogFiles } from '../../src/core/storage/log/files/log-files.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const ID = 'AQEBAQEBAQEBAQEBAQEBAQ';
const RUN = { type: 'BrokerRun', brokerId: 1, brokerEpoch: 1, runId: ID } as const;
const REMOVED = { type: 'RemovedBroker', brokerId: 4, directoryId: ID } as const;
const PARTITION = {
  type: 'Partition' as const,
  topicId: ID,
  partition: 0,
  replicas: [1],
  isr: [1],
  elr: [],
  leader: 1,
  leaderEpoch: 7,
  partitionEpoch: 9,
  reassignment: null,
  uncleanEpoch: 6,
};
const STORED =
  '9392ccd1930101b64151454241514542415145424151454241514542415192ccd09204b64151454241514542415145424151454241514542415192059ab641514542415145424151454241514542415145424151009101910190010709c006';
const RUNS = `runs 1\n${ID}\nstored\ncrc32c 5a9fb59b\n`;

test('the records have a fixed encoding, and are part of a snapshot', () => {
  expect(Buffer.from(METADATA_FORMAT.encode([RUN, REMOVED, PARTITION], 25)).toString('hex')).toBe(STORED);
  const before = EMPTY_IMAGE.apply(
    [
      { type: 'CatalogueLevel', level: 25 },
      { type: 'Topic', name: 't', topicId: ID },
      {
        type: 'RegisterBroker',
        brokerId: 1,
        brokerEpoch: -1,
        incarnationId: ID,
        directoryId: ID,
        listeners: [],
        rack: null,
        cleanShutdown: true,
      },
    ],
    1,
  );
  const image = before.apply(METADATA_FORMAT.decode(Uint8Array.from(Buffer.from(STORED, 'hex'))), 2);
  expect([...brokers.recordsOf(image)]).toContainEqual(RUN);
  expect([...removedBrokers.recordsOf(image)]).toEqual([REMOVED]);
  expect(image.partition(ID, 0)).toEqual(PARTITION);
});

async function directoryWith(name: string, text: string) {
  const world = new SimWorld({ seed: 1 });
  const { disk, random } = world.node('n').platform;
  await world.settle(disk.mkdir('data'));
  await world.settle(writeAtomically(disk, 'data', name, new TextEncoder().encode(text)));
  return { world, disk, random };
}

test('a node continues the list in `runs`', async () => {
  const { world, disk, random } = await directoryWith('runs', RUNS);
  const runs = await world.settle(LogRuns.begin(disk, random, 'data'));
  expect(runs.reported).toEqual([ID, runs.id]);
});

test('a corrupt `runs` does not make the logs count as outdated', async () => {
  const { world, disk, random } = await directoryWith('runs', RUNS.replace('AQ', 'AR'));
  for (const _start of [1, 2])
    expect((await world.settle(LogRuns.begin(disk, random, 'data'))).reported).toBeNull();
});

test.each([
  ['1799075489000\n', 1_799_075_489_000],
  ['17990754', undefined],
])('the file `time` with %j gives %s', async (text, timeMs) => {
  const { world, disk } = await directoryWith('time', text);
  expect(await world.settle(readStoredTime(disk, 'data'))).toBe(timeMs);
});

test('the name of a `.purged` file is the offset below which tombstones are gone', async () => {
  const { world, disk } = await directoryWith('00000000000000000043.purged', '');
  const files = new LogFiles(disk, new FilePool(disk, 4, () => {}), 'data');
  expect((await world.settle(files.list())).purgedOffset).toBe(43);
});
