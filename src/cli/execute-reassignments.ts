/** Prints a reassignment plan, or executes it and waits for it to complete. */

import type { PlannedReassignment, ReassignmentResult } from '../client/node.ts';
import { fetchBrokerLogs } from '../core/client/admin/health/cluster-health.ts';
import { ReplicaLogs } from '../core/client/admin/health/partition-health.ts';
import type { OngoingReassignment } from '../core/client/admin/types.ts';
import { partitionName } from '../core/client/topic-partition.ts';
import { nodeClock } from '../core/platform/time/clock.ts';
import { sleep } from '../core/platform/time/retry.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';
import { nodeDownText } from '../core/protocol/scaling/obstacles.ts';
import type { Connection } from './connection.ts';
import { interruption } from './interrupt.ts';
import { noteOnce, say, sayJson, table } from './output.ts';
import { sizeText } from './partition-table.ts';

export interface ReassignmentOptions {
  readonly json: boolean;
  readonly 'dry-run': boolean;
  /** The replication rate limit per node, in MiB/s. */
  readonly throttle: number | undefined;
}

/** The broker config that prevents new replicas from being placed on a broker (KIP-1066). */
export const CORDONED = 'cordoned.log.dirs';
/** The broker config that throttles replication to new replicas. */
export const COPY_RATE = 'follower.replication.throttled.rate';
export const MEBIBYTE = 2 ** 20;
/** The assumed replication rate of an unthrottled node, used for time estimates. */
const MEBIBYTES_PER_SEC = 100;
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
  `${partitionsText(moves.length)}, ${sizeText(copiesOf(moves).bytes)} to copy, about ${secondsOf(moves, rate)} s at ${rate} MiB/s per node`;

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
  if (options['dry-run']) return printPlan(moves, json, throttle);
  // Moves in progress keep their throttle, unless this command sets one.
  await setCopyRate(
    connection,
    [...copiesOf(throttle === undefined ? added : moves).toEach.keys()],
    throttle,
  );
  if (moves.length > 0) {
    if (!json) say(movingText(moves, throttle));
    const results = await connection.admin.alterPartitionReassignments(added);
    // Applications may delete topics at any time.
    throwIfRejected(results.filter(({ error }) => error?.code !== 'UNKNOWN_TOPIC_OR_PARTITION'));
    if (!(await awaitMoves(connection, moves, json, interruption())))
      throw new Error('interrupted; moves that have started continue. Repeat the command to wait for them');
    await checkCompleted(connection, moves);
  }
  sayMoved(json, moves.length, copiesOf(moves).bytes);
}

export function printPlan(
  moves: readonly PlannedReassignment[],
  json: boolean,
  throttle: number | undefined,
): void {
  const rows = moves.map((each) => [
    partitionName(each),
    each.currentReplicas.join(','),
    each.replicas.join(','),
    sizeText(each.bytesToCopy),
  ]);
  if (json) sayJson(movesJson(moves, throttle));
  else if (moves.length === 0) say('Nothing to move.');
  else say(`${table(['partition', 'from', 'to', 'to copy'], rows)}\n${summaryOf(moves, throttle)}`);
}

export const movingText = (moves: readonly PlannedReassignment[], throttle: number | undefined): string =>
  `Moving ${summaryOf(moves, throttle)}. Ctrl-C stops waiting, but does not cancel the move.`;

export function sayMoved(json: boolean, moved: number, copiedBytes: number): void {
  if (json) sayJson({ moved, copiedBytes });
  else say(moved === 0 ? 'Nothing to move.' : `Moved ${partitionsText(moved)}.`);
}

/** Shows progress on the standard error: in one line on a terminal, and otherwise in a new line now and then. */
export class ProgressLine {
  readonly #json: boolean;
  #shownMs = nodeClock.monotonicMs();

  constructor(json: boolean) {
    this.#json = json;
  }

  get isDue(): boolean {
    return (
      process.stderr.isTTY || (!this.#json && nodeClock.monotonicMs() - this.#shownMs >= PROGRESS_LINE_MS)
    );
  }

  show(text: string): void {
    this.#shownMs = nodeClock.monotonicMs();
    process.stderr.write(process.stderr.isTTY ? `${CLEAR_LINE}${text}` : `${text}\n`);
  }

  clear(): void {
    if (process.stderr.isTTY) process.stderr.write(CLEAR_LINE);
  }
}

/**
 * Cancels the ongoing reassignments of the selected partitions.
 * @param before the number that the command has cancelled already
 */
export async function cancelMoves(
  { admin }: Connection,
  json: boolean,
  isChosen: (reassignment: Awaited<ReturnType<typeof admin.listPartitionReassignments>>[number]) => boolean,
  before = 0,
): Promise<void> {
  const chosen = (await admin.listPartitionReassignments()).filter(isChosen);
  const wanted = chosen.map(({ topic, partition }) => ({ topic, partition, replicas: null }));
  const results = await admin.alterPartitionReassignments(wanted);
  // Ignore reassignments that completed in the meantime.
  throwIfRejected(results.filter(({ error }) => error?.code !== 'NO_REASSIGNMENT_IN_PROGRESS'));
  const cancelled = before + chosen.length;
  if (json) sayJson({ cancelled });
  else
    say(
      cancelled === 0 ? 'Nothing is moving.' : `Cancelled the reassignment of ${partitionsText(cancelled)}.`,
    );
}

export const partitionsText = (count: number) => `${count} partition${count === 1 ? '' : 's'}`;

export function throwIfRejected(results: readonly ReassignmentResult[]): void {
  const rejected = results.filter(({ error }) => error !== undefined);
  const [first] = rejected;
  if (first)
    throw new Error(
      `${partitionsText(rejected.length)} cannot move; ${partitionName(first)}: ${first.error?.message}`,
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
async function awaitMoves(
  connection: Connection,
  moves: readonly PlannedReassignment[],
  json: boolean,
  signal: AbortSignal,
): Promise<boolean> {
  const { admin } = connection;
  const { bytes } = copiesOf(moves);
  const line = new ProgressLine(json);
  const warn = noteOnce();
  const names = new Set(moves.map(partitionName));
  for (;;) {
    const left = (await admin.listPartitionReassignments()).filter((each) => names.has(partitionName(each)));
    if (left.length === 0) break;
    if (signal.aborted) return false;
    const down = await blockingNodes(connection, left);
    if (down.length > 0) warn(nodeDownText(down));
    if (line.isDue) {
      const unfinished = new Set(left.map(partitionName));
      const copied =
        bytes -
        (await remainingBytes(
          connection,
          moves.filter((move) => unfinished.has(partitionName(move))),
        ));
      line.show(
        `${names.size - left.length} of ${partitionsText(names.size)}, ${sizeText(copied)} of ${sizeText(bytes)}`,
      );
    }
    await sleep(nodeTimers, POLL_MS, signal);
  }
  line.clear();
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
      `${partitionsText(elsewhere.length)} did not reach the target replicas (${elsewhere.slice(0, 5).map(partitionName).join(', ')}): the move was cancelled or changed`,
    );
}
