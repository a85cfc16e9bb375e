/** The clients for Node.js that the benchmarks compare. Each has an adapter file in this directory. */
import { existsSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { resolve } from 'node:path';
import { npmPackage } from '../../compat/client-packages.ts';

export const CLIENT_NAMES = ['odradek', 'kafkajs', 'platformatic', 'confluent'] as const;
export type ClientName = (typeof CLIENT_NAMES)[number];

const DIRECTORIES: Readonly<Record<ClientName, () => string | undefined>> = {
  odradek: () => resolve('.'),
  kafkajs: () => resolve('node_modules/kafkajs'),
  platformatic: () => npmPackage('@platformatic/kafka', '2.15.0'),
  confluent: () => {
    // This client compiles its native addon if it cannot download it. This links it to the system libraries.
    process.env.CKJS_LINKING ??= 'dynamic';
    // Its build starts a compiler for every file at once, unless make has a limit on the load.
    process.env.GNUMAKEFLAGS ??= `--load-average=${availableParallelism()}`;
    return npmPackage('@confluentinc/kafka-javascript', '1.11.1', 'with scripts');
  },
};

/** Returns the command that runs a script of this directory with a client, or undefined if it cannot be installed. */
export function clientCommand(name: ClientName, script: string): [string, ...string[]] | undefined {
  const directory = DIRECTORIES[name]();
  if (directory === undefined || !existsSync(directory)) return undefined;
  return [process.execPath, resolve('test/bench/clients', script), name, directory];
}
