/**
 * A majority of the voters is lost permanently, and an operator follows "Recover the quorum" in
 * `docs/operations/failures.md` while the other faults continue.
 *
 * The disks are destroyed only if the survivors have all committed metadata and an in-sync replica of every partition.
 * The recovery then promises to keep all acknowledged records, so the checks for lost data stay in force.
 */

import * as fc from 'fast-check';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import { DiskError, type Platform } from '../../src/core/platform/ports.ts';
import { planJoin, planRecovery, type RecoveryPreview } from '../../src/core/server/quorum-recovery/plans.ts';
import { readStoppedNode, type StoppedNode } from '../../src/core/server/quorum-recovery/stopped-node.ts';
import { EMPTY_IMAGE } from '../../src/node/metadata.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import { type FaultContext, faultKind } from './fault.ts';
import { hasIntactDisks } from './health.ts';
import { VOTERS } from './target.ts';

const POLL_MS = 100;

interface Delays {
  /** How long the survivors run without a quorum. */
  readonly noticedMs: number;
  /** The longest time from the start of the recovered node to the start of each other node. */
  readonly replacedMs: number;
}

/** Waits for a moment at which a majority can be lost. The weight is 0 because `plans/features.ts` adds it. */
export const recoverQuorum = faultKind({
  kind: 'recoverQuorum',
  weight: 0,
  params: fc.record({ noticedMs: fc.nat(4000), replacedMs: fc.nat(3000) }),
  inject: (delays, on) => {
    let isOver = false;
    const strike = async () => {
      for (; !isOver; await sleep(on, POLL_MS)) {
        const lost = expendableMajority(on);
        if (lost) return recoverFrom(lost, delays, on);
      }
    };
    strike().catch((error: unknown) =>
      on.world.schedule(0, 'failed quorum recovery', () => {
        throw error;
      }),
    );
    return () => {
      isOver = true;
    };
  },
});

const sleep = ({ world }: FaultContext, delayMs: number) =>
  new Promise<void>((resolve) => world.schedule(delayMs, 'operator', resolve));

/** Picks nodes that include a majority of the voters, and without which every partition has an in-sync replica. */
function expendableMajority(on: FaultContext): ClusterNode[] | undefined {
  const { cluster, random } = on;
  const voters = cluster.controller?.node?.raft.voters ?? [];
  if (cluster.held.size > 0 || !hasIntactDisks(on)) return undefined;
  const subsets = Array.from({ length: 2 ** cluster.nodes.length - 1 }, (_, bits) =>
    cluster.nodes.filter((_, index) => bits & (1 << index)),
  );
  const choices = subsets.filter((lost) => {
    const ids = lost.map(({ id }) => id);
    const isRunning = cluster.nodes.every((member) => lost.includes(member) || member.node);
    return isRunning && losesQuorum(voters, ids) && keepsRecords(on.image(), ids);
  });
  return choices.length > 0 ? random.pick(choices) : undefined;
}

const losesQuorum = (voters: readonly { readonly id: number }[], lost: readonly number[]): boolean =>
  voters.filter(({ id }) => lost.includes(id)).length > voters.length / 2;

const keepsRecords = (image: MetadataImage, lost: readonly number[]): boolean =>
  image
    .sortedTopics()
    .flatMap(({ partitions }) => partitions)
    .every((each) =>
      [...each.isr, ...each.elr].some((id) => !lost.includes(id) && !image.isCorrupt(id, each)),
    );

async function recoverFrom(lost: readonly ClusterNode[], delays: Delays, on: FaultContext): Promise<void> {
  const { cluster, random } = on;
  const survivors = cluster.nodes.filter((member) => !lost.includes(member));
  const lostIds = lost.map(({ id }) => id);
  for (const member of lost) cluster.hold(member, 'power');
  await sleep(on, delays.noticedMs);
  for (const member of survivors) cluster.hold(member, 'process');

  const stopped: StoppedNode[] = [];
  for (const member of survivors) stopped.push(await runCommand(member, on, async (_, node) => node));
  const best = stopped.reduce((a, b) =>
    (b.lastEpoch - a.lastEpoch || b.image.index - a.image.index) > 0 ? b : a,
  );
  const isLossless =
    on.hasCommittedEntries(best.lastEpoch, best.image.index) &&
    losesQuorum(best.voterSet.voters, lostIds) &&
    [best.image, on.image()].every((image) => keepsRecords(image, lostIds));
  if (!isLossless) {
    on.coverage.note('held back', 'loss of a majority');
    for (const member of cluster.nodes) cluster.release(member);
    return;
  }
  for (const member of lost) cluster.wipe(member);
  // The only voter of the recovered quorum has no other clock to compare its own with.
  cluster.clocks.correct();

  const chosen = cluster.member(best.self.id);
  let preview: RecoveryPreview | undefined;
  await runCommand(chosen, on, async (ports, node) => {
    const plan = await planRecovery(ports, node, lostIds);
    preview = plan?.preview ?? preview;
    await plan?.apply();
  });
  const { quorumId, image } = await runCommand(chosen, on, async (_, node) => node);
  for (const observe of cluster.onRecovered) observe(image);
  on.workloads.recorder.quorumRecovered(preview?.rewoundOffsets ?? [], on.world.nowMs);
  on.coverage.note('situation', 'quorum recovered');
  if (chosen.id > VOTERS) cluster.configuredVoters.add(chosen);
  cluster.release(chosen);

  const startLater = async (member: ClusterNode) => {
    await sleep(on, random.between(0, delays.replacedMs));
    if (!lost.includes(member))
      await runCommand(member, on, async (ports, node) => planJoin(ports, node, quorumId)?.apply());
    cluster.release(member);
  };
  await Promise.all(cluster.nodes.filter((member) => member !== chosen).map(startLater));
}

/** Runs a step of `odradek quorum recover` in a process on the machine, and repeats it if a fault interrupts it. */
async function runCommand<T>(
  { machine }: ClusterNode,
  on: FaultContext,
  command: (ports: Platform, node: StoppedNode) => Promise<T>,
): Promise<T> {
  for (;;) {
    const ports = machine.restart();
    const { incarnation } = machine;
    const outcomes: PromiseSettledResult<T>[] = [];
    void Promise.allSettled([
      readStoppedNode(ports, 'data', EMPTY_IMAGE).then((node) => command(ports, node)),
    ]).then((all) => outcomes.push(...all));
    do await sleep(on, POLL_MS);
    while (outcomes.length === 0 && incarnation.alive);
    const wasKilled = !incarnation.alive;
    machine.processCrash();
    const [outcome] = outcomes;
    if (outcome?.status === 'fulfilled') return outcome.value;
    if (!wasKilled && !(outcome?.reason instanceof DiskError)) throw outcome?.reason;
    on.coverage.note('situation', 'quorum recovery interrupted');
  }
}
