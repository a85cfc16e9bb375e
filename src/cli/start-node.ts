import { parseArgs } from 'node:util';
import { startWithSmallHeap, stayOptimized } from '../core/platform/process/v8-flags.ts';
import { loadProgram } from './compiled.ts';
import type { NodeArguments, NodePorts } from './node.ts';

interface StartArguments extends NodeArguments {
  readonly pretty: boolean;
}

/** The part of `programs.ts` that a node uses. */
interface NodeBundle {
  node(): Promise<typeof import('./node.ts')>;
}

/** Runs a node in this process until SIGTERM or SIGINT. */
export async function startNode(
  { pretty, set, ...sources }: StartArguments,
  onReady?: (ports: NodePorts) => void,
): Promise<void> {
  // Set the V8 flags first: V8 accepts a code cache only under the flags that it was created with.
  const endStart = startWithSmallHeap();
  stayOptimized();
  const { exports, keepCompiled } = loadProgram<NodeBundle>('odradek', 'node');
  const { main } = await exports.node();
  return main({ ...sources, set: pretty ? [...set, 'logPretty=true'] : set }, (ports) => {
    onReady?.(ports);
    endStart();
    keepCompiled();
    // Earlier, it would cost a fifth more CPU time, for code that runs only at startup.
  });
}

/**
 * Parses the arguments of `start` without loading yargs, which would slow a node's startup. Returns undefined
 * for `--help`, `--nodes` and invalid arguments, which yargs then handles.
 */
export function plainStart(args: readonly string[]): StartArguments | undefined {
  if (args[0] !== 'start') return undefined;
  const options = {
    config: { type: 'string' },
    set: { type: 'string', multiple: true },
    pretty: { type: 'boolean' },
  } as const;
  try {
    const { config, set = [], pretty = false } = parseArgs({ args: args.slice(1), options }).values;
    return { config, set, pretty };
  } catch {
    return undefined;
  }
}
