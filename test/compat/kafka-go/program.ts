/** Builds and runs `main.go`. kafka-go is the least tolerant reader of batches among the common clients. */

import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { installed } from '../client-packages.ts';
import { run } from '../support.ts';

const SOURCES = 'test/compat/kafka-go';

export const hasGo = spawnSync('go', ['version']).status === 0;
/** The first run compiles Go's standard library too. */
export const BUILD_TIMEOUT_MS = 600_000;

/** Returns the path of the program. */
export function kafkaGo(): string {
  const hash = createHash('sha256');
  for (const file of ['main.go', 'go.mod']) hash.update(readFileSync(join(SOURCES, file)));
  const directory = installed(`kafka-go-${hash.digest('hex').slice(0, 8)}`, (into) => {
    const env = { ...process.env, CGO_ENABLED: '0' };
    execFileSync('go', ['build', '-buildvcs=false', '-o', join(into, 'main')], { cwd: SOURCES, env });
    return true;
  });
  return join(directory ?? '', 'main');
}

/** Returns "OFFSET KEY" for each message of partition 0. */
export async function readWithKafkaGo(
  bootstrap: string,
  topic: string,
  bytesMax = 2 ** 20,
): Promise<string[]> {
  const { status, stdout, stderr } = await run(kafkaGo(), [
    'read',
    bootstrap.split(',')[0] ?? '',
    topic,
    `${bytesMax}`,
  ]);
  if (status !== 0) throw new Error(stderr);
  return stdout.split('\n').slice(0, -1);
}
