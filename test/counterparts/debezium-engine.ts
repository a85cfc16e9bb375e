import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { debeziumEngineClassPath } from '../compat/kafka-jars.ts';
import { QUICK_JAVAC } from './java.ts';

interface Engine {
  readonly pid: number;
  stop(): Promise<void>;
}

/** Runs Debezium's embedded engine on all tables of a database, whose name is also the topic prefix. */
export function startEngine(
  url: string,
  print: 'events' | 'counts',
  onLine: (line: string) => void,
  overrides: object = {},
): Engine {
  const { hostname, port, username, pathname } = new URL(url);
  const classes = resolve('node_modules/.cache/odradek/debezium-engine-classes');
  const classPath = `${debeziumEngineClassPath()}:${classes}`;
  // Compile separately, so that the compiler does not count as the engine's memory.
  execFileSync('javac', [
    ...QUICK_JAVAC,
    '-cp',
    classPath,
    '-d',
    classes,
    'test/compat/debezium-engine/Engine.java',
  ]);
  const properties = {
    print,
    name: 'engine',
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'record.processing.order': 'ORDERED',
    'offset.storage': 'org.apache.kafka.connect.storage.MemoryOffsetBackingStore',
    'database.hostname': hostname,
    'database.port': port,
    'database.user': username,
    'database.password': '',
    'database.dbname': pathname.slice(1),
    'topic.prefix': pathname.slice(1),
    'plugin.name': 'pgoutput',
    'message.prefix.exclude.list': 'odradek.*',
    'decimal.handling.mode': 'string',
    'interval.handling.mode': 'string',
    'converter.schemas.enable': false,
    'converter.replace.null.with.default': false,
    ...overrides,
  };
  const args = Object.entries(properties).map((entry) => entry.join('='));
  const java = spawn('java', ['-cp', classPath, 'Engine', ...args]);
  const closed = once(java, 'close');
  createInterface(java.stdout).on('line', onLine);
  createInterface(java.stderr).on('line', (line) => line.startsWith('SLF4J') || console.error(line));
  return {
    pid: java.pid ?? -1,
    async stop() {
      java.kill('SIGKILL');
      await closed;
    },
  };
}
