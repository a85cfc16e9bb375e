/**
 * `bin/odradek` runs a node or acts as a client. Start reading in `command-line.ts`; `commands/` has one file
 * per command group. This layer uses `client/` and starts nodes through `server/`. Only `dump/` uses broker
 * internals: it reads a node's files with `log/`, `raft/` and `cluster/metadata/`.
 */

import yargs from 'yargs';
import { odradekCommandLine } from './command-line.ts';
import { maskNames, unmaskNames } from './queue-names.ts';
import { run } from './run.ts';

/** The scripts of `odradek completion` pass this option, followed by the words typed so far. */
const COMPLETION_OPTION = '--get-yargs-completions';

export function main(args: string[]): Promise<void> {
  return run('odradek', async () => {
    if (args[0] === COMPLETION_OPTION) return (await import('./completion/complete.ts')).completeWords(args);
    // `odradek dev FILE` forks this program for each version of its application.
    if (args[0] === '--develop' && process.send) return (await import('./app/develop.ts')).develop(args);
    return odradekCommandLine(yargs(maskNames(args)).middleware(unmaskNames, true)).parseAsync();
  });
}
