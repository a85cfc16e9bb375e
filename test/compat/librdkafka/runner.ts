/** Runs librdkafka's test runner in one process per test number, because it exits when a test times out. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { run } from '../support.ts';
import { type Outcome, readSummary } from './outcomes.ts';

/** The broker setup that a test expects. `noautocreate` disables automatic topic creation. */
export type Scenario = 'default' | 'noautocreate';

/** The suite selects its tests by the broker's version. */
const BROKER_VERSION = '4.3.1';
/** Excludes local tests, socket emulation tests and known issues. */
const FLAGS = ['-p1', '-L', '-E', '-K'];

/** The directory for the runner's output and the nodes' logs. */
export const LOGS = resolve('node_modules/.cache/odradek/compat-logs');

/** The suite expects these defaults of its brokers. */
export const NODE_SETTINGS = {
  ODRADEK_TOPIC_DEFAULTS_PARTITIONS: '4',
  ODRADEK_SECURITY_ACLS: 'true',
  ODRADEK_SECURITY_ALLOW_EVERYONE_IF_NO_ACL_FOUND: 'true',
};

export interface Environment {
  /** The directory of the built suite. */
  readonly suite: string;
  readonly kafkaBootstrap: string;
  /** The directory of Kafka's scripts, which only some tests need. */
  readonly kafkaPath?: string;
  readonly scenario?: Scenario;
  /** Runs only the subtest with this function name. */
  readonly part?: string;
}

/** Runs the tests of one file, which share a number. */
export async function runNumber(
  number: string,
  { suite, kafkaBootstrap, kafkaPath = '', scenario = 'default', part = '' }: Environment,
): Promise<Outcome[]> {
  mkdirSync(LOGS, { recursive: true });
  const name = [number, part, scenario === 'default' ? '' : scenario].filter(Boolean).join('-');
  const config = join(LOGS, `${name}.conf`);
  writeFileSync(config, `metadata.broker.list=${kafkaBootstrap}\ntest.timeout.multiplier=3\n`);
  const { stdout, stderr, status } = await run('env', [
    '-C',
    join(suite, 'tests'),
    `BROKERS=${kafkaBootstrap}`,
    // Relaxes the suite's timing assertions for busy machines.
    'CI=true',
    `KAFKA_PATH=${kafkaPath}`,
    `LD_LIBRARY_PATH=${join(suite, 'src')}:${join(suite, 'src-cpp')}`,
    `RDKAFKA_TEST_CONF=${config}`,
    `TEST_KAFKA_VERSION=${BROKER_VERSION}`,
    `TEST_SCENARIO=${scenario}`,
    `TESTS=${number}`,
    ...(part ? [`SUBTESTS=do_test_${part}:`] : []),
    // Use line buffering, so that no output is lost if the runner is killed.
    ...['stdbuf', '-oL', './test-runner', ...FLAGS],
  ]);
  const log = join(LOGS, `${name}.log`);
  writeFileSync(log, stdout + stderr);
  if (stdout.includes('SUMMARY')) return readSummary(stdout);
  const reason = `the runner ended with ${status}, see ${relative('.', log)}`;
  return [{ test: number, state: 'FAILED', seconds: 0, reason }];
}
