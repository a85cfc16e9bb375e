/**
 * `bin/cluster`: a cluster of node processes on this machine, for trying out and for tests. Begin reading in
 * `cluster/local-cluster.ts`.
 */

import yargs from 'yargs';
import { printableLines } from '../platform/text/printable.ts';
import { localClusterCommandLine } from './cluster/command-line.ts';
import { CLUSTER_NAME } from './cluster-command.ts';
import { run } from './run.ts';

export function main(args: string[]): Promise<void> {
  // Its errors end with lines from the log of a node.
  return run(CLUSTER_NAME, () => localClusterCommandLine(yargs(args)).parseAsync(), printableLines);
}
