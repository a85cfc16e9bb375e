import { parseArgs } from 'node:util';
import { collectLessOften, spareHelperThreads, stayOptimized } from '../platform/process/v8-flags.ts';
import { loadProgram } from './compiled.ts';
import type { ConfigArguments } from './node-config.ts';

interface StartArguments extends ConfigArguments {
  readonly pretty: boolean;
}

/** Runs a node in this process until it is told to stop. */
export function startNode({ config, set, pretty }: StartArguments): Promise<void> {
  // V8 takes compiled code only under the flags that it was compiled under.
  collectLessOften();
  stayOptimized();
  spareHelperThreads();
  const { exports, keepCompiled } = loadProgram<typeof import('./node.ts')>('node');
  return exports.main({ config, set: pretty ? [...set, 'logPretty=true'] : set }, keepCompiled);
}

/**
 * Reads the arguments of a plain `start` without yargs, whose loading is a good part of a node's start. Returns undefined to
 * leave them to yargs: for help, and to report mistakes.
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
