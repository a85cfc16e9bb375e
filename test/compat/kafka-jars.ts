/**
 * Downloads the jars of Apache Kafka, connectors, stream processors and OpenSearch from Maven Central, and
 * caches them in node_modules/.cache.
 */
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { QUICK_JVM } from '../counterparts/java.ts';

// Resolve from the working directory, which is the project root even when this file is bundled.
const cache = resolve('node_modules/.cache/odradek');

const has = (command: string): boolean => spawnSync('which', [command], { stdio: 'ignore' }).status === 0;

/** True if `java` and `mvn` are installed. */
export const hasJava = has('java') && has('mvn');

interface Product {
  readonly name: string;
  readonly pom: string;
  readonly pomText: string;
  readonly version: string;
}

function productOf(name: string, file: string): Product {
  const pom = resolve(file);
  const pomText = readFileSync(pom, 'utf8');
  const version = new RegExp(`<${name}.version>([^<]+)<`).exec(pomText)?.[1] ?? 'unknown';
  return { name, pom, pomText, version };
}

const kafka = productOf('kafka', 'test/compat/pom.xml');
const connect = productOf('connect', 'test/compat/connect/pom.xml');
const flink = productOf('flink', 'test/compat/flink/pom.xml');
const samza = productOf('samza', 'test/compat/samza/pom.xml');
const debezium = productOf('debezium', 'test/compat/debezium/pom.xml');
const debeziumEngine = productOf('debezium', 'test/compat/debezium-engine/pom.xml');
const openSearch = productOf('opensearch', 'test/counterparts/opensearch/pom.xml');
const elasticsearch = productOf('elasticsearch', 'test/counterparts/elasticsearch/pom.xml');
const hadoop = productOf('hadoop', 'test/counterparts/hdfs/pom.xml');
const spark = productOf('spark', 'test/compat/spark/pom.xml');

/** The Apache Kafka version in pom.xml. */
export const kafkaVersion = kafka.version;

/** A class path with Apache Kafka's clients, tools and brokers. @throws Error when they cannot be fetched */
export const kafkaClassPath = (): string => join(jarsOf(kafka), '*');

/** A class path with Kafka Connect and MirrorMaker. @throws Error when they cannot be fetched */
export const connectClassPath = (): string => join(jarsOf(connect), '*');

/** A class path with Apache Flink and its connector to Kafka. @throws Error when they cannot be fetched */
export const flinkClassPath = (): string => join(jarsOf(flink), '*');

/** A class path with Apache Samza and its system for Kafka. @throws Error when they cannot be fetched */
export const samzaClassPath = (): string => join(jarsOf(samza), '*');

/**
 * Returns the plugin directory of Debezium's PostgreSQL connector.
 * @throws Error if the download fails.
 */
export const debeziumPlugin = (): string => jarsOf(debezium);

/** A class path with Debezium's embedded engine. @throws Error when it cannot be fetched */
export const debeziumEngineClassPath = (): string => join(jarsOf(debeziumEngine), '*');

/** A class path with a whole HDFS. @throws Error when it cannot be fetched */
export const hadoopClassPath = (): string => join(jarsOf(hadoop), '*');

/** A class path with OpenSearch's server. @throws Error when it cannot be fetched */
export const openSearchClassPath = (): string => join(jarsOf(openSearch), '*');

/** A class path with Elasticsearch's server. @throws Error when it cannot be fetched */
export const elasticsearchClassPath = (): string => join(jarsOf(elasticsearch), '*');

/** A class path with Apache Spark and its source and sink for Kafka. @throws Error when they cannot be fetched */
export const sparkClassPath = (): string => join(jarsOf(spark), '*');

function jarsOf({ name, pom, pomText, version }: Product): string {
  // Key the cache by the pom's contents, because dependencies can change while the version stays the same.
  const digest = createHash('sha256').update(pomText).digest('hex').slice(0, 8);
  const jars = join(cache, `${name}-${version}-${digest}`);
  if (!existsSync(jars)) {
    // Download to a temporary directory and rename it, so that an interrupted run leaves no partial cache.
    const fetched = `${jars}.${process.pid}`;
    mkdirSync(dirname(jars), { recursive: true });
    const args = ['-q', '-B', '-f', pom, 'dependency:copy-dependencies', `-DoutputDirectory=${fetched}`];
    const env = { MAVEN_OPTS: QUICK_JVM.join(' '), ...process.env };
    const { status, stdout, stderr } = spawnSync('mvn', args, { encoding: 'utf8', env });
    if (status !== 0) {
      rmSync(fetched, { recursive: true, force: true });
      throw new Error(`mvn could not fetch ${name}: ${stdout}${stderr}`);
    }
    if (existsSync(jars)) rmSync(fetched, { recursive: true, force: true });
    else renameSync(fetched, jars);
  }
  return jars;
}
