import type { SimCluster } from '../../../../chaos/cluster/sim-cluster.ts';
import { makeDirectory } from '../../../../src/core/storage/log/files/file-helpers.ts';

type Member = SimCluster['nodes'][number];
type Files = ReadonlyMap<string, Uint8Array>;

/** Takes a volume snapshot of a node. */
export function copyOf({ machine: { disk } }: Member): Files {
  return new Map(
    [...disk.files().keys()].map((path) => [path, disk.peek(path)?.slice() ?? new Uint8Array(0)]),
  );
}

/** Starts a node from a snapshot with the same address, but on a machine that has just booted. */
export async function startFrom(cluster: SimCluster, member: Member, files: Files): Promise<void> {
  const { world } = cluster;
  cluster.kill(member, 'power');
  cluster.wipe(member);
  const { disk } = member.machine.restart();
  for (const [path, bytes] of files) {
    await world.settle(makeDirectory(disk, path.slice(0, path.lastIndexOf('/'))));
    const file = await world.settle(disk.open(path, { create: true }));
    await world.settle(file.write(0, [bytes]));
    await world.settle(file.close());
  }
  cluster.start(member);
  await world.run(world.nowMs + 3000);
}
