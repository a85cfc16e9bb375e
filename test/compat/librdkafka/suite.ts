/**
 * Builds librdkafka's test suite from the source in the npm package of its JavaScript client, and caches the
 * result in node_modules/.cache.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { installerEnv } from '../client-packages.ts';
import { kafkaClassPath } from '../kafka-jars.ts';
import { run } from '../support.ts';

const PACKAGE = '@confluentinc/kafka-javascript@1.11.1';
const LIBRDKAFKA_VERSION = '2.16.0';
const SOURCE = 'package/deps/librdkafka';
/** RapidJSON 1.1.0 has an invalid template that nothing instantiates, which GCC rejects from version 15. */
const LENIENT = '-Wno-template-body';
/** Unoptimized code takes a third of the time to compile, and the tests mostly wait. */
const FLAGS = ['--disable-optimization', '--disable-debug-symbols', `--CXXFLAGS=${LENIENT}`];
const NEEDS =
  'g++ make libcurl4-openssl-dev libsasl2-dev libssl-dev libzstd-dev liblz4-dev zlib1g-dev rapidjson-dev';

/** One header from each required library. */
const HEADERS = [
  'curl/curl.h',
  'sasl/sasl.h',
  'openssl/ssl.h',
  'zstd.h',
  'lz4.h',
  'zlib.h',
  'rapidjson/document.h',
];

const cache = resolve('node_modules/.cache/odradek');

/** Returns true if the build dependencies are installed. */
export function canBuild(): boolean {
  const input = HEADERS.map((header) => `#include <${header}>\n`).join('');
  const compiled = spawnSync('g++', [LENIENT, '-fsyntax-only', '-x', 'c++', '-'], { input });
  return compiled.status === 0 && spawnSync('make', ['--version']).status === 0;
}

/**
 * Returns the directory of the built suite.
 * @throws Error if the download or the build fails.
 */
export async function builtSuite(): Promise<string> {
  const built = join(cache, `librdkafka-${LIBRDKAFKA_VERSION}`);
  if (existsSync(built)) return built;
  // Build in a temporary directory and rename it, so that an interrupted build is not mistaken for a complete
  // one.
  const directory = `${built}.partial`;
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory, { recursive: true });
  console.log(`building librdkafka ${LIBRDKAFKA_VERSION} with its tests, once (some minutes)`);
  const jobs = `-j${availableParallelism()}`;
  await runIn(directory, 'npm', ['pack', '--silent', PACKAGE]);
  await runIn(directory, 'sh', ['-c', `tar -xzf *.tgz --strip-components=3 ${SOURCE} && rm *.tgz`]);
  await runIn(directory, './configure', FLAGS);
  await runIn(directory, 'make', [jobs, 'libs']);
  await runIn(directory, 'make', [jobs, '-C', 'tests', 'build']);
  renameSync(directory, built);
  return built;
}

/**
 * Writes the Kafka scripts that some tests use to create topics or run Java. Returns the value for
 * `KAFKA_PATH`.
 */
export function kafkaScripts(): string {
  const directory = join(cache, 'kafka-scripts');
  const bin = join(directory, 'bin');
  mkdirSync(bin, { recursive: true });
  for (const [script, program] of [
    ['kafka-topics.sh', 'org.apache.kafka.tools.TopicCommand'],
    ['kafka-acls.sh', 'org.apache.kafka.tools.AclCommand'],
    ['kafka-run-class.sh', ''],
  ] as const) {
    const java = `exec java -XX:TieredStopAtLevel=1 -cp "$CLASSPATH:${kafkaClassPath()}" ${program} "$@"`;
    writeFileSync(join(bin, script), `#!/bin/sh\n${java}\n`);
    chmodSync(join(bin, script), 0o755);
  }
  rmSync(join(directory, 'libs'), { force: true });
  symlinkSync(dirname(kafkaClassPath()), join(directory, 'libs'));
  return directory;
}

async function runIn(directory: string, command: string, args: readonly string[]): Promise<void> {
  const variables = Object.entries(installerEnv).map((entry) => entry.join('='));
  const { status, stdout, stderr } = await run('env', ['-C', directory, ...variables, command, ...args]);
  if (status === 0) return;
  const end = `${stdout}${stderr}`.slice(-2000);
  throw new Error(`${command} ${args.join(' ')} failed. It needs: ${NEEDS}\n${end}`);
}
