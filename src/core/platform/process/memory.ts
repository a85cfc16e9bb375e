/** Finds out how much memory this process may use. */
import { readFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

export interface NodeMemory {
  /** This node's part of the memory of its container or machine. */
  readonly memoryBytes: number;
  /** The limit of the V8 heap. */
  readonly heapBytes: number;
}

/**
 * Returns the memory of this node. `ODRADEK_MEMORY_MIB` states a limit that the process cannot see, and
 * `ODRADEK_LOCAL_NODES` is the number of nodes that share the container or machine.
 * @throws Error if `ODRADEK_MEMORY_MIB` is invalid
 */
export function nodeMemory(): NodeMemory {
  const { ODRADEK_LOCAL_NODES, ODRADEK_MEMORY_MIB, NODE_OPTIONS } = process.env;
  const nodes = Math.max(1, Number(ODRADEK_LOCAL_NODES) || 1);
  const totalBytes = Math.min(statedBytes(ODRADEK_MEMORY_MIB), cgroupBytes(), totalmem());
  // V8's figure includes the young generation, which holds no lasting state and does not shrink with this option.
  const options = [NODE_OPTIONS, ...process.execArgv].join(' ');
  const [, oldMiB] = /.*--max[-_]old[-_]space[-_]size=(\d+)/.exec(options) ?? [];
  const oldBytes = Number(oldMiB) * 2 ** 20 || Number.POSITIVE_INFINITY;
  return {
    memoryBytes: Math.floor(totalBytes / nodes),
    heapBytes: Math.min(getHeapStatistics().heap_size_limit, oldBytes),
  };
}

function statedBytes(mebibytes: string | undefined): number {
  if (!mebibytes) return Number.POSITIVE_INFINITY;
  if (!/^[1-9]\d*$/.test(mebibytes))
    throw new Error(`ODRADEK_MEMORY_MIB must be a whole number of MiB, such as 2048, but is ${mebibytes}`);
  return Number(mebibytes) * 2 ** 20;
}

/**
 * Returns the lowest limit of the process's cgroup and its parents. `process.constrainedMemory` is only the fallback,
 * because it misses the parents, where ECS and systemd's slices set limits, and counts a reservation of cgroup v1.
 */
function cgroupBytes(): number {
  const groups = textOf('/proc/self/cgroup');
  const [, v1Path] = /^\d+:(?:[^:]*,)?memory(?:,[^:]*)?:(.*)$/m.exec(groups) ?? [];
  const [, v2Path = '/'] = /^0::(.*)$/m.exec(groups) ?? [];
  const limits =
    v1Path === undefined
      ? directoriesOf('/sys/fs/cgroup', v2Path).flatMap((directory) => [
          textOf(`${directory}/memory.max`),
          textOf(`${directory}/memory.high`),
        ])
      : directoriesOf('/sys/fs/cgroup/memory', v1Path).flatMap((directory) => [
          textOf(`${directory}/memory.limit_in_bytes`),
          // This figure includes the parents that are hidden from a container.
          /^hierarchical_memory_limit (\d+)$/m.exec(textOf(`${directory}/memory.stat`))?.[1] ?? '',
        ]);
  // Without a limit, a file says "max", and Node.js returns 0, undefined or nearly 2 ** 64, depending on its version.
  const found = limits.some(Boolean) ? limits.map(Number) : [process.constrainedMemory()];
  return Math.min(...found.filter((bytes) => bytes > 0));
}

/** Returns the directories of a cgroup and its parents. A container may have only the first, which is then its own. */
function directoriesOf(mount: string, path: string): string[] {
  const names = path.split('/').filter(Boolean);
  return [mount, ...names.map((_, at) => [mount, ...names.slice(0, at + 1)].join('/'))];
}

function textOf(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}
