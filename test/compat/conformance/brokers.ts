/**
 * The brokers of the conformance tests: Odradek's, or with `BROKERS=kafka` those of Apache Kafka, which confirms
 * that a test expects what Kafka does.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type ClusterOptions, startCluster } from '../../../src/testing/index.ts';
import { ApacheKafka } from '../../counterparts/apache-kafka.ts';
import { QUICK_JVM } from '../../counterparts/java.ts';
import type { Settings } from '../../counterparts/properties.ts';
import { KafkaTools, ToolsJvm } from '../kafka-tools.ts';

export const IS_KAFKA = process.env.BROKERS === 'kafka';
/** The first run fetches the jars. */
export const START_TIMEOUT_MS = 300_000;

interface BrokerOptions {
  readonly nodes?: 1 | 3;
  readonly edition?: number;
  /** The same settings in the terms of each system. */
  readonly odradek?: ClusterOptions['config'];
  readonly kafka?: Settings;
}

export interface Brokers {
  /** The value of `bootstrap.servers`. */
  readonly bootstrap: string;
  readonly tools: KafkaTools;
  stop(): Promise<void>;
}

export async function startBrokers({
  nodes = 1,
  edition,
  odradek = {},
  kafka = {},
}: BrokerOptions = {}): Promise<Brokers> {
  const jvm = new ToolsJvm({ java: QUICK_JVM });
  const parent = mkdtempSync(join(tmpdir(), 'odradek-conformance-'));
  const release = () => {
    jvm.close();
    rmSync(parent, { recursive: true, force: true, maxRetries: 10 });
  };
  try {
    const cluster = IS_KAFKA
      ? await ApacheKafka.start({ parent, jvm, nodes, java: QUICK_JVM, settings: kafka })
      : await startCluster({ nodes, edition, dataDir: parent, config: odradek });
    const bootstrap = cluster instanceof ApacheKafka ? cluster.bootstrap : cluster.kafkaBootstrap;
    return { bootstrap, tools: new KafkaTools(bootstrap, jvm), stop: () => cluster.stop().finally(release) };
  } catch (error) {
    release();
    throw error;
  }
}
