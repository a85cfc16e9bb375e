import * as fc from 'fast-check';
import { scanBatches } from '../../src/log/batch-scan.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import { meet, type Restart, readableFiles } from './damaged-file.ts';
import { type FaultContext, faultKind, HELD_BACK, type TakeBack } from './fault.ts';
import { aLog, aTarget, type Target } from './target.ts';
import { isWhole } from './whole.ts';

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

const LOOK_MS = 200;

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
  strike: ({ target, log, fromEnd, mask, restart, isOld = false }: BitRot, on) => {
    const member = on.resolve(target);
    const files = readableFiles(member, log, on);
    const paths = isOld ? files.filter(isClosed) : files;
    if (!isWhole(on) || paths.length === 0) return HELD_BACK;
    const path = on.random.pick(paths);
    const { disk } = member.machine;
    const position = soundPosition(disk.peek(path) ?? new Uint8Array(0), fromEnd, path);
    const takeBack = disk.rot(path, position, mask);
    if (isOld) return untilGone(member, path, position, on, takeBack);
    return meet(member, { log, restart }, on, takeBack);
  },
});

/** Returns true if the file is a segment other than the last of its log. */
function isClosed(path: string, _: number, paths: readonly string[]): boolean {
  const folder = path.slice(0, path.lastIndexOf('/') + 1);
  const isLater = (other: string) => other.startsWith(folder) && other.endsWith('.log') && other > path;
  return path.endsWith('.log') && paths.some(isLater);
}

/** Returns a function that polls until the node has replaced the corrupt file, and then ends the fault. */
function untilGone(
  { machine }: ClusterNode,
  path: string,
  position: number,
  { world }: FaultContext,
  takeBack: TakeBack,
): TakeBack {
  const damaged = machine.disk.peek(path)?.[position];
  const look = () => {
    if (machine.disk.peek(path)?.[position] === damaged) world.schedule(LOOK_MS, 'look for damage', look);
    else takeBack();
  };
  return look;
}

/** Picks a position outside a batch's leader epoch field. As in Kafka, the CRC does not cover that field. */
function soundPosition(bytes: Uint8Array, fromEnd: number, path: string): number {
  const position = Math.max(0, bytes.length - fromEnd);
  if (!path.endsWith('.log')) return position;
  const EPOCH_AT = 12;
  const EPOCH_BYTES = 4;
  let sound = position;
  scanBatches(bytes, Number.parseInt(path.slice(path.lastIndexOf('/') + 1), 10), (_, batchAt) => {
    const at = position - batchAt;
    if (at >= EPOCH_AT && at < EPOCH_AT + EPOCH_BYTES) sound += EPOCH_BYTES;
  });
  return sound;
}
