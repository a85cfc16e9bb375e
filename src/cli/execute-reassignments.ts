/** Prints a reassignment plan, or executes it and waits for it to complete. */

import { fetchBrokerLogs } from '../client/admin/health/cluster-health.ts';
import { ReplicaLogs } from '../client/admin/health/partition-health.ts';
import type { OngoingReassignment } from '../client/admin/types.ts';
import type { PlannedReassignment, ReassignmentResult } from '../client/node.ts';
import { partitionName } from '../client/topic-partition.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { sleep } from '../platform/time/retry.ts';
import { nodeTimers } from '../platform/time/timers.ts';
import type { Connection } from './connection.ts';
import { interruption } from './interrupt.ts';
import { noteOnce, say, sayJson, table } from './output.ts';
import { sizeText } from './partition-table.ts';

export interface ReassignmentOptions {
  readonly json: boolean;
  readonly 'dry-run': boolean;
  /** The replication rate limit per node, in MiB/s. */
  readonly throttle: number | undefined;
  /** How long a move may wait for a node that is down. The default is no limit. */
  readonly downMsMax?: number;
}

/** The broker config that prevents new replicas from being placed on a broker (KIP-1066). */
export const CORDONED = 'cordoned.log.dirs';
/** The broker config that throttles replication to new replicas. */
export const COPY_RATE = 'follower.replication.throttled.rate';
export const MEBIBYTE = 2 ** 20;
/** The assumed replication rate of an unthrottled node, used for time estimates. */
export const MEBIBYTES_PER_SEC = 100;
const POLL_MS = 500;
/** The interval between lines of progress if there is no terminal. */
const PROGRESS_LINE_MS = 10_000;
const CLEAR_LINE = '\r\x1b[K';

const addedBy = ({ currentReplicas, replicas }: PlannedReassignment): number[] =>
  replicas.filter((id) => !currentReplicas.includes(id));

/** Returns the bytes that a plan copies, in total and per target node. */
function copiesOf(moves: readonly PlannedReassignment[]): {
  bytes: number;
  toEach: ReadonlyMap<number, number>;
} {
  const toEach = new Map<number, number>();
  for (const move of moves)
    for (const id of addedBy(move)) toEach.set(id, (toEach.get(id) ?? 0) + move.sizeBytes);
  return { bytes: [...toEach.values()].reduce((sum, bytes) => sum + bytes, 0), toEach };
}

const secondsOf = (moves: readonly PlannedReassignment[], rate = MEBIBYTES_PER_SEC): number =>
  Math.ceil(Math.max(0, ...copiesOf(moves).toEach.values()) / rate / MEBIBYTE);

export const summaryOf = (moves: readonly PlannedReassignment[], rate = MEBIBYTES_PER_SEC): string =>
  `${partitions(moves.length)}, ${sizeText(copiesOf(moves).bytes)} to copy, about ${secondsOf(moves, rate)} s at ${rate} MiB/s per node`;

export function movesJson(moves: readonly PlannedReassignment[], throttle: number | undefined): object {
  const shown = moves.map((move) => ({
    topic: move.topic,
    partition: move.partition,
    from: move.currentReplicas,
    to: move.replicas,
    copiedBytes: move.bytesToCopy,
  }));
  return { moves: shown, copiedBytes: copiesOf(moves).bytes, seconds: secondsOf(moves, throttle) };
}

/**
 * Executes a plan, or only prints it with `--dry-run`. It returns only once the replicas have arrived.
 * @param moving the moves in progress that the command also waits for, such as those of an interrupted run
 */
export async function executePlan(
  connection: Connection,
  planned: readonly PlannedReassignment[],
  options: ReassignmentOptions,
  moving: readonly PlannedReassignment[] = [],
): Promise<void> {
  const { json, throttle } = options;
  const targetOf = (move: PlannedReassignment) => `${partitionName(move)} ${move.replicas}`;
  const running = new Set(moving.map(targetOf));
  const added = planned.filter((move) => !running.has(targetOf(move)));
  const replaced = new Set(added.map(partitionName));
  const moves = [...added, ...moving.filter((move) => !replaced.has(partitionName(move)))];
  const { bytes } = copiesOf(moves);
  if (options['dry-run']) {
    if (json) sayJson(movesJson(moves, throttle));
    else if (moves.length === 0) say('Nothing to move.');
    else {
      const rows = moves.map((each) => [
        partitionName(each),
        each.currentReplicas.join(','),
        each.replicas.join(','),
        sizeText(each.bytesToCopy),
      ]);
      say(`${table(['partition', 'from', 'to', 'to copy'], rows)}\n${summaryOf(moves, throttle)}`);
    }
    return;
  }
  // Moves in progress keep their throttle, unless this command sets one.
  await setCopyRate(
    connection,
    [...copiesOf(throttle === undefined ? added : moves).toEach.keys()],
    throttle,
  );
  if (moves.length > 0 && !(await runMoves(connection, moves, options, interruption(), added)))
    throw new Error('interrupted; moves that have started continue. Repeat the command to wait for them');
  if (json) sayJson({ moved: moves.length, copiedBytes: bytes });
  else say(moves.length === 0 ? 'Nothing to move.' : `Moved ${partitions(moves.length)}.`);
}

/** Starts the `unstarted` part of `moves`, and waits for all of them. Returns false if `signal` ends the wait. */
export async function runMoves(
  connection: Connection,
  moves: readonly PlannedReassignment[],
  options: ReassignmentOptions,
  signal: AbortSignal,
  unstarted = moves,
): Promise<boolean> {
  const { json, throttle } = options;
  if (!json) say(`Moving ${summaryOf(moves, throttle)}. Ctrl-C stops waiting, but does not cancel the move.`);
  const results = await connection.admin.alterPartitionReassignments(unstarted);
  // Applications may delete topics at any time.
  throwIfRejected(results.filter(({ error }) => error?.code !== 'UNKNOWN_TOPIC_OR_PARTITION'));
  if (!(await awaitMoves(connection, moves, options, signal))) return false;
  await checkCompleted(connection, moves);
  return true;
}

/** Cancels the ongoing reassignments of the selected partitions. */
export async function cancelMoves(
  { admin }: Connection,
  json: boolean,
  isChosen: (reassignment: Awaited<ReturnType<typeof admin.listPartitionReassignments>>[number]) => boolean,
): Promise<void> {
  const chosen = (await admin.listPartitionReassignments()).filter(isChosen);
  const wanted = chosen.map(({ topic, partition }) => ({ topic, partition, replicas: null }));
  const results = await admin.alterPartitionReassignments(wanted);
  // Ignore reassignments that completed in the meantime.
  throwIfRejected(results.filter(({ error }) => error?.code !== 'NO_REASSIGNMENT_IN_PROGRESS'));
  if (json) sayJson({ cancelled: chosen.length });
  else
    say(
      chosen.length === 0
        ? 'Nothing is moving.'
        : `Cancelled the reassignment of ${partitions(chosen.length)}.`,
    );
}

const partitions = (count: number) => `${count} partition${count === 1 ? '' : 's'}`;

function throwIfRejected(results: readonly ReassignmentResult[]): void {
  const rejected = results.filter(({ error }) => error !== undefined);
  const [first] = rejected;
  if (first)
    throw new Error(
      `${partitions(rejected.length)} cannot move; ${partitionName(first)}: ${first.error?.message}`,
    );
}

/** Sets the replication throttle of each broker. If `throttle` is undefined, any earlier throttle is removed. */
async function setCopyRate(
  { admin }: Connection,
  brokers: readonly number[],
  throttle: number | undefined,
): Promise<void> {
  const rate = throttle === undefined ? null : Math.round(throttle * MEBIBYTE);
  for (const broker of brokers) await admin.alterConfigs({ broker }, { [COPY_RATE]: rate });
}

/** Shows progress until all reassignments complete. Returns false if the user interrupts the wait. */
export async function awaitMoves(
  connection: Connection,
  moves: readonly PlannedReassignment[],
  { json, downMsMax = Number.POSITIVE_INFINITY }: ReassignmentOptions,
  signal: AbortSignal,
): Promise<boolean> {
  const { admin } = connection;
  const { bytes } = copiesOf(moves);
  let shownMs = nodeClock.monotonicMs();
  let unblockedMs = shownMs;
  const warn = noteOnce();
  const names = new Set(moves.map(partitionName));
  for (;;) {
    const left = (await admin.listPartitionReassignments()).filter((each) => names.has(partitionName(each)));
    if (left.length === 0) break;
    if (signal.aborted) return false;
    const down = await blockingNodes(connection, left);
    if (down.length === 0) unblockedMs = nodeClock.monotonicMs();
    else {
      const problem = `the move is waiting for node ${down.join(', ')}, which is down: start it, or run "odradek cluster remove ${down.join(' ')}"`;
      if (nodeClock.monotonicMs() - unblockedMs >= downMsMax)
        throw new Error(`${problem}. Then repeat this command`);
      warn(problem);
    }
    if (process.stderr.isTTY || (!json && nodeClock.monotonicMs() - shownMs >= PROGRESS_LINE_MS)) {
      shownMs = nodeClock.monotonicMs();
      const unfinished = new Set(left.map(partitionName));
      const copied =
        bytes -
        (await remainingBytes(
          connection,
          moves.filter((move) => unfinished.has(partitionName(move))),
        ));
      const text = `${names.size - left.length} of ${partitions(names.size)}, ${sizeText(copied)} of ${sizeText(bytes)}`;
      process.stderr.write(process.stderr.isTTY ? `${CLEAR_LINE}${text}` : `${text}\n`);
    }
    await sleep(nodeTimers, POLL_MS, signal);
  }
  if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
  return true;
}

/** Returns the nodes that are down, and are a target of a move or its only sources. */
async function blockingNodes(
  { admin }: Connection,
  moves: readonly OngoingReassignment[],
): Promise<number[]> {
  const down = (await admin.describeCluster()).brokers.flatMap(({ id, isFenced }) => (isFenced ? id : []));
  const hasSource = ({ replicas, addingReplicas }: OngoingReassignment): boolean =>
    replicas.some((id) => !addingReplicas.includes(id) && !down.includes(id));
  return down.filter((id) =>
    moves.some(
      (move) => move.replicas.includes(id) && !(move.removingReplicas.includes(id) && hasSource(move)),
    ),
  );
}

/** Returns the number of bytes that remain to be copied to the new replicas. */
async function remainingBytes({ admin }: Connection, moves: readonly PlannedReassignment[]): Promise<number> {
  const which = moves.map(({ topic, partition }) => ({ topic, partition }));
  const logs = new ReplicaLogs(await fetchBrokerLogs(admin, await admin.describeCluster(), which));
  const lacking = ({ topic, partition, sizeBytes }: PlannedReassignment, id: number) =>
    Math.max(0, sizeBytes - (logs.find(topic, partition, id)?.sizeBytes ?? 0));
  return moves.reduce(
    (sum, move) => sum + addedBy(move).reduce((ofMove, id) => ofMove + lacking(move, id), 0),
    0,
  );
}

/**
 * Checks that every moved partition that still exists has its target replicas.
 * @throws Error if another client cancelled or changed a reassignment
 */
async function checkCompleted({ admin }: Connection, moves: readonly PlannedReassignment[]): Promise<void> {
  const topics = await admin.describeTopics();
  const replicas = new Map(
    topics.flatMap(({ name, partitions }) =>
      partitions.map((each) => [partitionName({ topic: name, partition: each.partition }), each.replicas]),
    ),
  );
  const elsewhere = moves.filter(
    (move) => (replicas.get(partitionName(move)) ?? move.replicas).join() !== move.replicas.join(),
  );
  if (elsewhere.length > 0)
    throw new Error(
      `${partitions(elsewhere.length)} did not reach the target replicas (${elsewhere.slice(0, 5).map(partitionName).join(', ')}): the move was cancelled or changed`,
    );
}
