/** Chooses neighboring runs to merge, so that a segment has few, and merges them. */

import { asError } from '../../../platform/as-error.ts';
import { DiskError } from '../../../platform/ports.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';
import type { Slabs } from '../../../platform/slabs.ts';
import { isDiskFull } from '../files/file-helpers.ts';
import { type Block, CorruptIndex, compareKeys, ENTRY } from './block.ts';
import { checked, type KeyRun, LEAF_BYTES_MAX, LEAVES_PER_GROUP } from './run.ts';
import type { RunWriter } from './run-writer.ts';

/** Each input of a merge holds the leaves of one group in memory. */
const INPUTS_MAX = 16;
/** Bounds the size of a run's root, and the work that is repeated if a run is lost. */
const RUN_BYTES_MAX = 2 ** 30;
/** Smaller runs all count as this size, since merging them costs about the same. */
const RUN_BYTES_MIN = 4096;

/** A run is merged with the runs after it once they are this many times as large together. */
export const MERGE_RATIO = {
  /** While records arrive, an entry is rewritten once each time that the segment grows eightfold. */
  busy: 7,
  /** Afterwards, fewer runs make lookups cheaper. */
  idle: 1 / 8,
  closed: 0,
} as const;

/** Returns the indexes `[from, to)` of the runs to merge, given their sizes. */
export function chooseMerge(sizes: readonly number[], ratio: number): readonly [number, number] | undefined {
  const sizeAt = (index: number) => Math.max(RUN_BYTES_MIN, sizes[index] ?? Number.POSITIVE_INFINITY);
  for (let from = 0; from < sizes.length - 1; from++) {
    let to = from + 1;
    let laterBytes = 0;
    while (to - from < INPUTS_MAX && sizeAt(from) + laterBytes + sizeAt(to) <= RUN_BYTES_MAX)
      laterBytes += sizeAt(to++);
    if (laterBytes > 0 && sizeAt(from) * ratio <= laterBytes) return [from, to];
  }
  return undefined;
}

/** A merge could not read one of its inputs. */
export class UnreadableRun extends Error {
  readonly run: KeyRun;

  constructor(run: KeyRun, cause: Error) {
    super(cause.message, { cause });
    this.run = run;
  }
}
registerTwin('UnreadableRun', UnreadableRun);

/** Reads all entries of a run in order, a group at a time and past the cache. */
class RunInput {
  /** The current entry. It is undefined until `nextGroup` has returned true. */
  leaf!: Block;
  at = 0;
  keyStart = 0;
  keyLength = 0;
  readonly run: KeyRun;
  readonly #buffer: Uint8Array | undefined;
  #leaves: Block[] = [];
  #index = 0;
  #groups = 0;

  /** `buffer` has room for the leaves of a group. */
  constructor(run: KeyRun, buffer?: Uint8Array) {
    this.run = run;
    this.#buffer = buffer;
  }

  /** Moves to the next entry. Returns false at the end of the group. */
  next(): boolean {
    if (++this.#index === this.leaf.count) return this.#nextLeaf();
    this.#read();
    return true;
  }

  /** Moves to the first entry of the next group. Returns false at the end of the run. */
  nextGroup(): Promise<boolean> {
    return this.#readGroup().catch((error: unknown) => {
      const isLost = error instanceof CorruptIndex || (error instanceof DiskError && !isDiskFull(error));
      throw isLost ? new UnreadableRun(this.run, asError(error)) : error;
    });
  }

  async #readGroup(): Promise<boolean> {
    const root = await this.run.root();
    if (this.#groups === root.count) return false;
    const group = await this.run.child(root, this.#groups);
    const start = group.uint32(0, ENTRY.position);
    const length = root.uint32(this.#groups++, ENTRY.position) - start;
    const bytes = await this.run.read(start, length, this.#buffer?.subarray(0, length));
    this.#leaves = Array.from({ length: group.count }, (_, index) => {
      const at = group.uint32(index, ENTRY.position) - start;
      return checked(
        bytes.subarray(at, at + group.uint32(index, ENTRY.size)),
        group.uint32(index, ENTRY.crc),
      );
    }).reverse();
    return this.#nextLeaf();
  }

  /** Of two entries with the same key, the one in the earlier run has the lower offset. */
  isBefore(other: RunInput): boolean {
    const { keyStart, keyLength } = other;
    const order = compareKeys(
      this.leaf.bytes,
      this.keyStart,
      this.keyLength,
      other.leaf.bytes,
      keyStart,
      keyLength,
    );
    return order === 0 ? this.run.footer.fromOffset < other.run.footer.fromOffset : order < 0;
  }

  #nextLeaf(): boolean {
    const leaf = this.#leaves.pop();
    if (leaf === undefined) return false;
    this.leaf = leaf;
    this.#index = 0;
    this.#read();
    return true;
  }

  #read(): void {
    this.at = this.leaf.entryAt(this.#index);
    this.keyStart = this.leaf.keyStart(this.#index);
    this.keyLength = this.leaf.keyLength(this.#index);
  }
}

/** Adds the entries of all runs to the writer. `pause` is called after each group, and may throw to cancel. */
export async function mergeRuns(
  runs: readonly KeyRun[],
  writer: RunWriter,
  slabs: Slabs,
  pause: () => Promise<void>,
): Promise<void> {
  const buffers = runs.map((run) =>
    run.isInMemory ? undefined : slabs.acquire(LEAVES_PER_GROUP * LEAF_BYTES_MAX),
  );
  /** The inputs in the order of their current entries. */
  const inputs: RunInput[] = [];
  for (const [index, run] of runs.entries()) {
    const input = new RunInput(run, buffers[index]);
    if (!(await input.nextGroup())) continue;
    inputs.unshift(input);
    reorder(inputs);
  }
  while (inputs.length > 0) {
    const exhausted = copyEntries(inputs, writer);
    if (exhausted && (await exhausted.nextGroup())) reorder(inputs);
    else if (exhausted) inputs.shift();
    if (!writer.isFull) continue;
    await writer.flush();
    await pause();
  }
  for (const buffer of buffers) if (buffer) slabs.release(buffer);
}

/** Copies entries until the writer is full, or the first input needs its next group and is therefore returned. */
function copyEntries(inputs: RunInput[], writer: RunWriter): RunInput | undefined {
  while (!writer.isFull) {
    const input = inputs[0] as RunInput;
    writer.add(input.leaf.bytes, input.keyStart, input.keyLength, input.leaf.view, input.at);
    if (!input.next()) return input;
    reorder(inputs);
  }
  return undefined;
}

/** Moves the first input to its place among the others, which are in order. */
function reorder(inputs: RunInput[]): void {
  const first = inputs[0] as RunInput;
  if (inputs.length === 1 || first.isBefore(inputs[1] as RunInput)) return;
  let low = 2;
  let high = inputs.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((inputs[middle] as RunInput).isBefore(first)) low = middle + 1;
    else high = middle;
  }
  for (let i = 1; i < low; i++) inputs[i - 1] = inputs[i] as RunInput;
  inputs[low - 1] = first;
}
