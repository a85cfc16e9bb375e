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
  /** The distance from the file's end. The last bytes are the hardest to tell from a torn write. */
  readonly fromEnd: number;
  readonly mask: number;
  readonly restart: Restart;
  /** In a closed segment, where it stays until the node has found it and copied the log anew. */
  readonly isOld?: boolean;
}

const LOOK_MS = 200;

/**
 * Bits flip in one byte of a file: of the log of the quorum, after which the node has to start from it, or of a partition
 * log with its checkpoints. What nobody has found by the end was read well after all. Only where every other replica has
 * everything, and one node at a time.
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

/** True for a segment that another one of its log follows. */
function isClosed(path: string, _: number, paths: readonly string[]): boolean {
  const folder = path.slice(0, path.lastIndexOf('/') + 1);
  const isLater = (other: string) => other.startsWith(folder) && other.endsWith('.log') && other > path;
  return path.endsWith('.log') && paths.some(isLater);
}

/** Notes that the damage is over once the node has another file in place of the damaged one. */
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

/** A batch's leader epoch is stamped by the leader, and so outside its checksum: rot there is not found, as in Kafka. */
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
