/** A short test of Apache Kafka's Java admin client, producer and consumer, which CI runs for every commit. */
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { hasJava } from './kafka-jars.ts';
import { KafkaTools } from './kafka-tools.ts';

/** The first run downloads the jars. */
const TIMEOUT_MS = 300_000;
const TOOLS = 'org.apache.kafka.tools';

describe.skipIf(!hasJava)('the Java clients (need java and maven)', () => {
  let cluster: TestCluster;
  let tools: KafkaTools;

  beforeAll(async () => {
    cluster = await startCluster({ nodes: 3 });
    tools = new KafkaTools(cluster.node(1).kafkaAddress);
    await tools.run(`${TOOLS}.TopicCommand`, '--create', '--topic', 'numbers', '--partitions', '3');
    await tools.run(`${TOOLS}.VerifiableProducer`, '--topic', 'numbers', '--max-messages', '50');
  }, TIMEOUT_MS);

  afterAll(async () => {
    tools?.close();
    await cluster?.stop();
  });

  test.each(['classic', 'consumer'])(
    'a group of the %s protocol reads what the producer wrote',
    async (protocol) => {
      const output = await tools.run(
        `${TOOLS}.consumer.ConsoleConsumer`,
        ...['--topic', 'numbers', '--group', protocol, '--from-beginning', '--max-messages', '50'],
        ...['--command-property', `group.protocol=${protocol}`],
      );
      const numbers = output.match(/^\d+$/gm)?.map(Number) ?? [];
      expect(numbers.sort((a, b) => a - b)).toEqual(Array.from({ length: 50 }, (_, index) => index));
    },
  );
});
