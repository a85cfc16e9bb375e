/** The steps of `cluster scale` and `cluster remove`. */
import { afterEach, expect, test, vi } from 'vitest';
import type { Connection } from '../../src/cli/connection.ts';
import { awaitMoves, COPY_RATE, MEBIBYTE } from '../../src/cli/execute-reassignments.ts';
import { tryUnregister } from '../../src/cli/scale/removal.ts';
import { Throttle } from '../../src/cli/scale/throttle.ts';
import { readPlacement, toReassignment } from '../../src/client/admin/rebalance/placement.ts';
import { KafkaError } from '../../src/protocol/errors/errors.ts';
import { startCluster } from '../../src/testing/index.ts';
import { addNodes } from '../testing/added-nodes.ts';

afterEach(() => void vi.restoreAllMocks());

test('a cluster that has gained a node', async () => {
  await using cluster = await startCluster({ topics: ['a'] });
  const [second] = await addNodes(cluster, 2);
  const admin = cluster.client().admin();

  // Both operands of the alert OdradekSinglePointOfFailure have their firing values.
  const sum = async (name: string) =>
    (await (await fetch(`${cluster.node(1).url.replace('ws', 'http')}/metrics`)).text())
      .split('\n')
      .filter((line) => line.startsWith(`odradek_controller_${name}{`))
      .reduce((total, line) => total + Number(line.split(' ').at(-1)), 0);
  expect([await sum('failure_impact'), await sum('brokers')]).toEqual([2, 2]);

  await expect(tryUnregister(admin, 1)).rejects.toThrow(/still needed.*replica of a/);
  expect(await tryUnregister(admin, 2)).toBe(false);
  vi.spyOn(admin, 'unregisterBroker').mockRejectedValueOnce(
    new KafkaError('INVALID_REQUEST', 'broker 2 has a replica of ~deleted.a; run'),
  );
  await expect(tryUnregister(admin, 2)).rejects.toThrow('~deleted.a cannot be moved');

  const { hosts, partitions } = await readPlacement(admin);
  const rates = () =>
    Promise.all(hosts.map(async (host) => (await Throttle.read(admin, [host], undefined)).rate));
  await admin.alterConfigs({ broker: 1 }, { [COPY_RATE]: 7 * MEBIBYTE });
  for (const wanted of [undefined, 5]) {
    const throttle = await Throttle.read(admin, hosts, wanted);
    await throttle.apply();
    await expect.poll(rates).toEqual([wanted ?? 7, wanted ?? 100]);
    await throttle.restore();
    await expect.poll(rates).toEqual([7, 100]);
  }

  // A node that misses the short timeout is still seen as drained.
  await admin.alterConfigs({ broker: 1 }, { 'cordoned.log.dirs': '*' });
  vi.spyOn(admin, 'bestEffort').mockResolvedValue(undefined);
  expect((await readPlacement(admin)).hosts).toContainEqual(
    expect.objectContaining({ id: 1, acceptsReplicas: false }),
  );

  await second.stop();
  const moves = [toReassignment({ from: partitions[0], replicas: [1, 2] })];
  expect((await admin.alterPartitionReassignments(moves))[0].error).toBeUndefined();
  const options = { json: true, 'dry-run': false, throttle: undefined, downMsMax: 0 };
  await expect(
    awaitMoves({ admin } as Connection, moves, options, new AbortController().signal),
  ).rejects.toThrow('node 2, which is down');
});
