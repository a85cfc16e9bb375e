/** Divides a node's memory for jobs, and decides which queues may not grow. Nothing here deletes a job. */

const MIB = 2 ** 20;
/** A queue needs this share of its size on disk to be free, or at most this much, to run and compact its jobs. */
const DISK_RESERVE = { share: 1 / 2, bytesMax: 2048 * MIB };

export interface JobMemory {
  /** The clean pages of all stores. The operating system caches more. */
  readonly cleanBytes: number;
  /** The dirty pages of one store at which it writes a checkpoint. Twice as many bytes of log also cause one. */
  readonly checkpointBytes: number;
  /** The unwritten pages of all stores at which the larger ones write a checkpoint. Requests wait at twice that. */
  readonly unwrittenBytes: number;
  /** The job objects that one queue caches, and those of all queues above which only pinned ones are kept. */
  readonly queueObjectBytes: number;
  readonly objectBytes: number;
  /** The jobs of a flow that one turn of the event loop changes. 250 of them cost about 25 ms. */
  readonly sliceJobs: number;
}

export const divideMemory = (bytesMax: number): JobMemory => ({
  cleanBytes: Math.min(bytesMax / 16, 8 * MIB),
  checkpointBytes: Math.max(MIB / 8, Math.min(bytesMax / 16, 6 * MIB)),
  unwrittenBytes: Math.max(MIB / 4, bytesMax / 6),
  queueObjectBytes: Math.min(bytesMax / 32, MIB),
  objectBytes: bytesMax / 4,
  sliceJobs: Math.min(Math.floor(bytesMax / 2 ** 16) || 1, 250),
});

/**
 * True if a queue of this size, which is one of `all`, must give way. At the limit, that holds for the largest queue,
 * and for any other once half of the limit would be used even if no queue were larger.
 */
export function mustGiveWay(size: number, all: readonly number[], limit: number): boolean {
  const sumUpTo = (cap: number) => all.reduce((sum, each) => sum + Math.min(each, cap), 0);
  return sumUpTo(Number.POSITIVE_INFINITY) >= limit && sumUpTo(size) >= limit / 2;
}

/** True if a queue of this size must stop growing, so the largest queue stops first and the others go on. */
export const lacksDisk = (queueBytes: number, spareBytes: number): boolean =>
  spareBytes < Math.min(queueBytes * DISK_RESERVE.share, DISK_RESERVE.bytesMax);
