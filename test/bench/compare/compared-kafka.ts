import type { Certificate } from '../../../src/cli/cluster/certificates.ts';
import { kafkaVersion } from '../../compat/kafka-jars.ts';
import { KafkaTools, type ToolsJvm } from '../../compat/kafka-tools.ts';
import { ApacheKafka } from '../../counterparts/apache-kafka.ts';
import { type Contender, NODES, type Stoppable, trusting } from './contender.ts';

const LED_TIMEOUT_MS = 30_000;

/** Starts three nodes of Apache Kafka, with its defaults but for replication, as a peer to measure against. */
export async function comparedKafka(
  parent: string,
  jvm: ToolsJvm,
  certificate: Certificate,
): Promise<Contender & Stoppable> {
  // A disk that frees a deleted topic holds up synced writes. By default that comes a minute later, in the turn of another.
  // This is also how often a node looks for work of that kind: with 0, the three take a fifth of a core in everybody's turn.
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
 * Waits until every leader of a new topic knows its partition. One that refuses a producer's first batch and takes its second
 * never takes the first, and the producer waits for that until its delivery timeout.
 */
async function untilLed(tools: KafkaTools, topic: string): Promise<void> {
  const deadlineMs = performance.now() + LED_TIMEOUT_MS;
  for (;;) {
    try {
      await tools.run('org.apache.kafka.tools.GetOffsetShell', '--topic', topic);
      return;
    } catch (error) {
      // The node that was asked may not have heard of the topic yet.
      if (performance.now() > deadlineMs) throw error;
    }
  }
}
