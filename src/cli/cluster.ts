/**
 * `bin/cluster` runs a cluster of node processes on this machine, for development and tests. Start reading in
 * `cluster/local-cluster.ts`.
 */

import yargs from 'yargs';
import { printableLines } from '../core/platform/text/printable.ts';
import { localClusterCommandLine } from './cluster/command-line.ts';
import { CLUSTER_NAME } from './cluster-command.ts';
import { run } from './run.ts';

export function main(args: string[]): Promise<void> {
  // Keep line breaks in error messages, which may include the tail of a node's log.
  return run(CLUSTER_NAME, () => localClusterCommandLine(yargs(args)).parseAsync(), printableLines);
}
