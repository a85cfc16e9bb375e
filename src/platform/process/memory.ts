/** Finds out how much memory this process may use. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

export interface NodeMemory {
  /** This node's part of the memory of its container or machine. */
  readonly memoryBytes: number;
  /** The limit of the V8 heap. */
  readonly heapBytes: number;
}

/** Returns the memory of this node. `ODRADEK_LOCAL_NODES` is the number of nodes that share the container or machine. */
export function nodeMemory(): NodeMemory {
  const { ODRADEK_LOCAL_NODES, NODE_OPTIONS } = process.env;
  const nodes = Math.max(1, Number(ODRADEK_LOCAL_NODES) || 1);
  // Without a cgroup limit, Node.js returns 0, undefined or nearly 2 ** 64, depending on its version.
  const totalBytes = Math.min(process.constrainedMemory() || Number.POSITIVE_INFINITY, totalmem());
  // V8's figure includes the young generation, which holds no lasting state and does not shrink with this option.
  const options = [NODE_OPTIONS, ...process.execArgv].join(' ');
  const [, oldMiB] = /.*--max[-_]old[-_]space[-_]size=(\d+)/.exec(options) ?? [];
  const oldBytes = Number(oldMiB) * 2 ** 20 || Number.POSITIVE_INFINITY;
  return {
    memoryBytes: Math.floor(totalBytes / nodes),
    heapBytes: Math.min(getHeapStatistics().heap_size_limit, oldBytes),
  };
}
