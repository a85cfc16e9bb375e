import * as fc from 'fast-check';
import { PADDING_MARK, SECTOR_BYTES } from '../../src/core/platform/disk/blocks.ts';
import { scanBatches } from '../../src/core/storage/log/recovery/batch-scan.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import { trustsPageCache, zeroingsOf } from '../invariants/recovery-points.ts';
import { type FaultContext, faultKind, SKIPPED, type Undo } from './fault.ts';
import { hasQuorumWithout, isHealthy } from './health.ts';
import { aLog, aTarget, type Target } from './target.ts';

/** The time allowed for a node to start and read the corrupt data. */
const DETECTION_MS = 1000;
/** The time for a powered-off node to be fenced and removed from every ISR. */
const FENCED_MS = 2500;

type Restart = 'none' | 'process' | 'power';

function filesOf({ machine }: ClusterNode, within: string): string[] {
  return [...machine.disk.files()].flatMap(([path, size]) =>
    size > 0 && path.includes(within) ? [path] : [],
  );
}

/** Returns files that the node will read again: the Raft log at startup, or partition logs on fetches. */
function readableFiles(member: ClusterNode, log: string, { image, workloads }: FaultContext): string[] {
  if (log === 'raft') return filesOf(member, '/raft/').filter((path) => !path.endsWith('.tmp'));
  // Use only the main topic, whose records are on at least two disks.
  const topic = image().topicByName(workloads.topic.name);
  return topic ? filesOf(member, `/log/${topic.id}-`) : [];
}

/** Extra downtime that lets the node leave the ISR, so that `restoreEligibleReplicas` keeps the corruption. */
const untilFencedMs = (log: string): number => (log === 'log' ? FENCED_MS : 0);

/** Records corruption of partition logs that may leave a sector of zeros, exactly as a torn write does. */
function zeroing({ machine }: ClusterNode, log: string, undo: Undo): Undo {
  if (log !== 'raft') zeroingsOf(machine.disk).push(undo);
  return undo;
}

/**
 * Reverts zeroed sectors in partition logs if the restarting node is still in an ISR or ELR. Bit rot stays.
 *
 * After a power loss or disk failure, recovery treats such a sector after the recovery point as a torn write. If the
 * replica were still eligible and the others lost power too, it could become leader without those records.
 */
export function restoreEligibleReplicas({ id, machine }: ClusterNode, on: FaultContext): void {
  if ((machine.powered && trustsPageCache(machine)) || !machine.disk.isRotten) return;
  const partitions = on
    .image()
    .sortedTopics()
    .flatMap((topic) => topic.partitions);
  if (partitions.some(({ isr, elr }) => isr.includes(id) || elr.includes(id)))
    for (const undo of zeroingsOf(machine.disk)) undo();
}

/** Restarts the node if needed so that it reads the corrupt data, and reverts the corruption afterwards. */
function exposeCorruption(
  member: ClusterNode,
  { log, restart, offMs = 0 }: { readonly log: string; readonly restart: Restart; readonly offMs?: number },
  on: FaultContext,
  undo: Undo,
): Undo {
  const start =
    log === 'raft' || restart !== 'none'
      ? on.kill(member, restart === 'power' ? 'power' : 'process')
      : () => {};
  return () => {
    on.world.schedule(offMs, 'restart from the damage', start);
    on.world.schedule(offMs + DETECTION_MS, 'end of the damage', undo);
  };
}

interface BitRot {
  readonly target: Target;
  readonly log: string;
  /**
   * The distance from the end of the file. Corruption near the end is hardest to distinguish from a torn
   * write.
   */
  readonly fromEnd: number;
  readonly mask: number;
  readonly restart: Restart;
  /** Corrupts a closed segment, and leaves it corrupt until the node detects it and re-replicates the log. */
  readonly isOld?: boolean;
}

const CHECK_INTERVAL_MS = 200;

/**
 * Flips bits in one byte of the Raft log (and restarts the node), or of a partition log or its checkpoints.
 * Undetected corruption is reverted when the fault ends. Affects one node at a time, and only while all
 * replicas are in sync.
 */
export const bitRot = faultKind({
  kind: 'bitRot',
  weight: 3,
  params: fc.record({
    target: aTarget,
    log: aLog,
    fromEnd: fc.oneof(fc.integer({ min: 1, max: 200 }), fc.integer({ min: 1, max: 20_000 })),
    mask: fc.integer({ min: 1, max: 255 }),
    restart: fc.constantFrom<Restart[]>('none', 'process', 'power'),
  }),
  inject: ({ target, log, fromEnd, mask, restart, isOld = false }: BitRot, on) => {
    const member = on.resolve(target);
    const files = readableFiles(member, log, on);
    const paths = isOld ? files.filter(isClosed) : files;
    if (!isHealthy(on) || paths.length === 0) return SKIPPED;
    const path = on.random.pick(paths);
    const { disk } = member.machine;
    const position = checksummedPosition(disk.peek(path) ?? new Uint8Array(0), fromEnd, path);
    const undo = disk.rot(path, position, mask);
    if (looksUnwritten(disk.peek(path)?.[position])) zeroing(member, log, undo);
    if (isOld) return untilGone(member, path, position, on, undo);
    return exposeCorruption(member, { log, restart }, on, undo);
  },
});

/** Such a byte may be all that a write has in its sector, which then equals an unwritten one, or its padding. */
const looksUnwritten = (byte: number | undefined): boolean => byte === 0 || byte === PADDING_MARK;

/** Returns true if the file is a segment other than the last of its log. */
function isClosed(path: string, _: number, paths: readonly string[]): boolean {
  const directory = path.slice(0, path.lastIndexOf('/') + 1);
  const isLater = (other: string) => other.startsWith(directory) && other.endsWith('.log') && other > path;
  return path.endsWith('.log') && paths.some(isLater);
}

/** Returns a function that polls until the node has replaced the corrupt file, and then ends the fault. */
function untilGone(
  { machine }: ClusterNode,
  path: string,
  position: number,
  { world }: FaultContext,
  undo: Undo,
): Undo {
  const damaged = machine.disk.peek(path)?.[position];
  const look = () => {
    if (machine.disk.peek(path)?.[position] === damaged)
      world.schedule(CHECK_INTERVAL_MS, 'look for damage', look);
    else undo();
  };
  return look;
}

/** Picks a position outside a batch's leader epoch field. As in Kafka, the CRC does not cover that field. */
function checksummedPosition(bytes: Uint8Array, fromEnd: number, path: string): number {
  const position = Math.max(0, bytes.length - fromEnd);
  if (!path.endsWith('.log')) return position;
  const EPOCH_AT = 12;
  const EPOCH_BYTES = 4;
  let covered = position;
  scanBatches(bytes, Number.parseInt(path.slice(path.lastIndexOf('/') + 1), 10), (_, batchAt) => {
    const at = position - batchAt;
    if (at >= EPOCH_AT && at < EPOCH_AT + EPOCH_BYTES) covered += EPOCH_BYTES;
  });
  return covered;
}

/**
 * Writes sectors to the wrong position in a file, which leaves a gap and overwrites other data. Like
 * `bitRot`, it is injected only when other replicas have the data.
 */
export const misdirectedWrite = faultKind({
  kind: 'misdirectedWrite',
  weight: 2,
  params: fc.record({
    target: aTarget,
    log: aLog,
    /** `fromEnd` and `sectors` select the range. `astray` is how many sectors too early it is written. */
    fromEnd: fc.integer({ min: 1, max: 20 }),
    sectors: fc.integer({ min: 1, max: 4 }),
    astray: fc.integer({ min: 1, max: 20 }),
    restart: fc.constantFrom<Restart[]>('none', 'process', 'power'),
  }),
  inject: ({ target, log, fromEnd, sectors, astray, restart }, on) => {
    const member = on.resolve(target);
    const { disk } = member.machine;
    const files = disk.files();
    const paths = readableFiles(member, log, on).filter((path) => (files.get(path) ?? 0) > SECTOR_BYTES);
    if (!isHealthy(on) || !hasQuorumWithout(member, on) || paths.length === 0) return SKIPPED;
    const path = on.random.pick(paths);
    const last = Math.ceil((files.get(path) ?? 0) / SECTOR_BYTES) - 1;
    const from = Math.max(1, last + 1 - fromEnd);
    const length = Math.min(sectors * SECTOR_BYTES, (files.get(path) ?? 0) - from * SECTOR_BYTES);
    const to = Math.max(0, from - astray);
    const undo = zeroing(member, log, disk.misdirect(path, from * SECTOR_BYTES, to * SECTOR_BYTES, length));
    // A gap at the end of the Raft log looks like a torn write, so combine it with a power loss.
    const offMs = restart === 'power' ? untilFencedMs(log) : 0;
    return exposeCorruption(member, { log, restart: log === 'raft' ? 'power' : restart, offMs }, on, undo);
  },
});

/**
 * Makes fsync report success without persisting anything, then powers the machine off. No system survives
 * this on a majority or on the last complete replica. The data is therefore lost only if all other replicas
 * have it, and is persisted otherwise.
 */
export const lyingSync = faultKind({
  kind: 'lyingSync',
  weight: 2,
  params: fc.record({ target: aTarget, log: aLog, downMs: fc.integer({ min: 1, max: 1500 }) }),
  inject: ({ target, log, downMs }, on) => {
    const member = on.resolve(target);
    if (!isHealthy(on)) return SKIPPED;
    const lie = member.machine.disk.lie(`/${log}/`);
    return () => {
      if (!isHealthy(on) || !hasQuorumWithout(member, on)) return lie.end();
      const isOver = zeroing(member, log, lie.expose());
      on.coverage.note('situation', 'data lost to a lying fsync');
      const start = on.kill(member, 'power');
      const offMs = downMs + untilFencedMs(log);
      on.world.schedule(offMs, 'power is back', start);
      on.world.schedule(offMs + DETECTION_MS, 'end of the lie', isOver);
    };
  },
});
