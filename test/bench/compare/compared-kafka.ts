import type { Certificate } from '../../../src/cli/cluster/certificates.ts';
import { kafkaVersion } from '../../compat/kafka-jars.ts';
import { KafkaTools, type ToolsJvm } from '../../compat/kafka-tools.ts';
import { ApacheKafka } from '../../counterparts/apache-kafka.ts';
import { type Contender, NODES, type Stoppable, trusting } from './contender.ts';

const LED_TIMEOUT_MS = 30_000;

/** Starts a three-node Apache Kafka cluster as the peer, with default settings except for replication. */
export async function comparedKafka(
  parent: string,
  jvm: ToolsJvm,
  certificate: Certificate,
): Promise<Contender & Stoppable> {
  // Deleting segments delays synced writes. With the default delay of a minute, the deletion would disturb a
  // later measurement. The setting is also a polling interval: with 0, idle brokers use a fifth of a core.
  const settings = { 'log.segment.delete.delay.ms': '100' };
  const cluster = await ApacheKafka.start({
    parent,
    jvm,
    certificate,
    settings,
    nodes: NODES,
    java: ['-Xmx1g'],
  });
  const { bootstrap, tools, tlsBootstrap } = cluster;
  const topics = 'org.apache.kafka.tools.TopicCommand';
  return {
    name: `Apache Kafka ${kafkaVersion}`,
    bootstrap,
    get pids() {
      return cluster.pids;
    },
    tools,
    encrypted: { tools: new KafkaTools(tlsBootstrap, jvm), props: trusting(certificate) },
    createTopic: async (name, partitions) => {
      const shape = ['--partitions', `${partitions}`, '--replication-factor', `${NODES}`];
      await tools.run(topics, '--create', '--topic', name, ...shape);
      await untilLed(tools, name);
    },
    deleteTopic: async (name) => {
      await tools.run(topics, '--delete', '--topic', name);
    },
    kill: (node) => cluster.kill(node),
    revive: (node) => cluster.revive(node),
    another: () => comparedKafka(parent, jvm, certificate),
    stop: () => cluster.stop(),
  };
}

/**
 * Waits until all partition leaders of a new topic are ready. A leader that rejects a producer's first batch
 * but accepts the second never accepts the retry, and the producer stalls until its delivery timeout.
 */
export async function untilLed(tools: KafkaTools, topic: string): Promise<void> {
  const deadlineMs = performance.now() + LED_TIMEOUT_MS;
  for (;;) {
    try {
      await tools.run('org.apache.kafka.tools.GetOffsetShell', '--topic', topic);
      return;
    } catch (error) {
      // The broker may not have the topic's metadata yet.
      if (performance.now() > deadlineMs) throw error;
    }
  }
}
