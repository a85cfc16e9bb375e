/** Runs `odradek quorum recover`: checks that it is safe, shows the preview, and asks for confirmation. */

import { statSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { parseQuorumId } from '../core/cluster/raft/quorum-id.ts';
import { nodeRandom } from '../core/platform/crypto/random.ts';
import { lockDirectory } from '../core/platform/disk/directory-lock.ts';
import { createLogger, prettyStream } from '../core/platform/logging/logger.ts';
import { dataDisk } from '../core/platform/node-platform.ts';
import { nodeCrash } from '../core/platform/process/crash.ts';
import { addressText } from '../core/platform/text/address.ts';
import { nodeClock } from '../core/platform/time/clock.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';
import { checkOldVoters, type VoterProbe } from '../core/server/quorum-recovery/old-voters.ts';
import {
  type JoinPreview,
  planJoin,
  planRecovery,
  type RecoveryPreview,
} from '../core/server/quorum-recovery/plans.ts';
import {
  type RecoveryPorts,
  readStoppedNode,
  type StoppedNode,
} from '../core/server/quorum-recovery/stopped-node.ts';
import { EMPTY_IMAGE } from '../node/metadata.ts';
import { probePort } from './cluster/readiness.ts';
import { dataDirOf } from './dump/run-dump.ts';
import { type Cell, note, say, sayJson, table } from './output.ts';
import { UsageError } from './run.ts';

/** The options of `odradek quorum recover`. */
export interface RecoverArguments {
  readonly dataDir: string | undefined;
  readonly config: string | undefined;
  readonly lost: readonly number[] | undefined;
  readonly fenced: readonly number[] | undefined;
  readonly join: string | undefined;
  readonly dryRun: boolean;
  readonly yes: boolean;
  readonly force: boolean;
  readonly json: boolean;
}

const ROWS_MAX = 50;

/** Recovers the quorum on a stopped node, or joins the node to a recovered quorum. */
export async function recoverQuorum(options: RecoverArguments): Promise<void> {
  const dataDir = await dataDirOf(options);
  const { uid } = statSync(`${dataDir}/node.json`);
  if (uid !== (process.getuid?.() ?? uid))
    throw new Error(
      `${dataDir} belongs to user ${uid}; run the command as that user, so that the node can write the new files`,
    );
  const logger = createLogger({ level: 'warn', stream: await prettyStream(process.stderr.fd) });
  const crash = nodeCrash(logger);
  const ports = { disk: dataDisk(), clock: nodeClock, timers: nodeTimers, random: nodeRandom, logger, crash };
  const unlock = await lockDirectory(dataDir);
  try {
    await runOn(ports, await readStoppedNode(ports, dataDir, EMPTY_IMAGE), options);
  } finally {
    unlock();
  }
}

async function runOn(ports: RecoveryPorts, node: StoppedNode, options: RecoverArguments): Promise<void> {
  const { join, lost, dryRun, json } = options;
  const plan = join === undefined ? await planRecovery(ports, node, lost) : planJoin(ports, node, join);
  const { self, lastEpoch, image } = node;
  const print = json ? note : say;
  let { quorumId } = node;
  if (plan) {
    print(`The metadata log of node ${self.id} ends at epoch ${lastEpoch}, index ${image.index}.`);
    print('partitions' in plan.preview ? recoveryText(plan.preview) : joinText(plan.preview));
  } else print('The data directory needs no change.');
  const applied = plan !== undefined && !dryRun;
  if (applied) {
    if (join === undefined) await checkVoters(node, options);
    if (!options.yes) {
      await confirm();
      // A voter may have started while the prompt was waiting.
      if (join === undefined) await checkVoters(node, options);
    }
    quorumId = await plan.apply();
  }
  if (json)
    sayJson({ nodeId: self.id, lastEpoch, lastIndex: image.index, ...plan?.preview, applied, quorumId });
  else if (!dryRun) say(nextSteps(self.id, quorumId, join !== undefined));
}

async function checkVoters(
  { self, voterSet: { voters } }: StoppedNode,
  { force, fenced = [] }: RecoverArguments,
): Promise<void> {
  const probes = voters
    .filter(({ id }) => id !== self.id)
    .map(async ({ id, endpoint }): Promise<VoterProbe> => {
      if (!endpoint) return { id, address: 'an unknown address', state: 'silent' };
      const state = await probePort(endpoint.host, endpoint.port);
      const address = addressText(endpoint.host, endpoint.port);
      return { id, address, state: force && state === 'running' ? 'stopped' : state };
    });
  checkOldVoters(await Promise.all(probes), voters.length, fenced);
}

async function confirm(): Promise<void> {
  process.stderr.write('Type "recover" to accept the possible loss of data: ');
  const lines = createInterface({ input: process.stdin });
  const { value } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  if (value?.trim() !== 'recover')
    throw new UsageError(
      'the recovery was not confirmed, so nothing was changed',
      'In a script, pass --yes.',
    );
}

function recoveryText(preview: RecoveryPreview): string {
  const { lostNodes, survivingNodes, topics, groups, partitions, rewoundOffsets, abortedTransactions } =
    preview;
  const having = (wanted: string) => partitions.filter(({ outcome }) => outcome === wanted);
  return [
    'Later changes to topics, offsets, users and ACLs are lost. Use the survivor with the highest epoch, then index.',
    'Make sure that the lost nodes can never start with their old data. Writes that a majority of them acknowledges are lost.',
    '',
    `Lost nodes: ${lostNodes.join(', ') || 'none'}`,
    `Other surviving nodes: ${survivingNodes.join(', ') || 'none'}`,
    `Topics: ${topics}`,
    `Groups: ${groups}`,
    `Partitions with an in-sync replica, as far as this node knows: ${having('in-sync').length} of ${partitions.length}`,
    ...section(
      'These partitions continue from an out-of-sync replica and may lose acknowledged records:',
      ['TOPIC', 'PARTITION', 'LEADER', 'LOCAL END OFFSET'],
      having('out-of-sync').map(({ topic, partition, leader, localEndOffset }) => [
        topic,
        partition,
        leader,
        localEndOffset,
      ]),
    ),
    ...section(
      'These partitions have no intact replica and stay offline until an unclean leader election:',
      ['TOPIC', 'PARTITION'],
      having('no-replica').map(({ topic, partition }) => [topic, partition]),
    ),
    ...section(
      'These committed offsets are past the end of the surviving log and are lowered:',
      ['GROUP', 'TOPIC', 'PARTITION', 'FROM', 'TO'],
      rewoundOffsets.map(({ groupId, topic, partition, from, to }) => [groupId, topic, partition, from, to]),
    ),
    ...section(
      'These open transactions are aborted:',
      ['TRANSACTIONAL ID'],
      abortedTransactions.map((id) => [id]),
    ),
    '',
  ].join('\n');
}

function section(heading: string, titles: readonly string[], rows: readonly Cell[][]): string[] {
  if (rows.length === 0) return [];
  const more = rows.length > ROWS_MAX ? [`Use --json to list all ${rows.length} rows.`] : [];
  return ['', heading, table(titles, rows.slice(0, ROWS_MAX)), ...more];
}

function joinText({ newerEntries }: JoinPreview): string {
  const text =
    'The node will adopt the recovered metadata and truncate the records that the new leaders do not have.';
  if (newerEntries === 0) return text;
  return (
    `${text}\nIts metadata log is ahead of the recovered one by ${newerEntries} entries. ` +
    'The node will delete the partitions that these entries created or moved to it.\n' +
    'If it has run with other old voters since the recovery, it may have acknowledged writes. Copy its data directory first.'
  );
}

function nextSteps(nodeId: number, quorumId: string, isJoin: boolean): string {
  if (isJoin) return `Node ${nodeId} belongs to the recovered quorum. Start it.`;
  const start = `Node ${nodeId} is the only voter. Start it.`;
  if (parseQuorumId(quorumId).generation === 0) return start;
  return [
    `${start} It shuts down the old voters that it can reach, so start no other node before it.`,
    'On every other surviving node, run this command and then start the node:',
    `  odradek quorum recover --data-dir DIR --join=${quorumId}`,
    `Start the replacements of lost nodes with their old ids, empty data directories, and node ${nodeId} in "voters".`,
    'A partition accepts writes with acks=all once it has min.insync.replicas replicas again.',
  ].join('\n');
}
