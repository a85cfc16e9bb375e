import { expect, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { hasJava } from './kafka-jars.ts';
import { KafkaTools } from './kafka-tools.ts';

/** The first run fetches the jars. */
const TIMEOUT_MS = 300_000;

test.skipIf(!hasJava)(
  "Apache Kafka's kafka-acls adds, lists and removes entries (needs java and maven)",
  async () => {
    const security = { acls: true, allowEveryoneIfNoAclFound: true };
    const cluster = await startCluster({ nodes: 1, config: { security } });
    const tools = new KafkaTools(cluster.node(1).kafkaAddress);
    const acls = (...args: string[]) => tools.run('org.apache.kafka.tools.AclCommand', ...args);
    try {
      await acls('--add', '--allow-principal', 'User:alice', '--consumer', '--topic', 'a', '--group', 'g');
      const prefixed = ['--topic', 'b', '--resource-pattern-type', 'prefixed'];
      await acls('--add', '--deny-principal', 'User:*', '--deny-host', '10.0.0.1', ...prefixed);
      const listed = await acls('--list');
      expect(listed).toMatch(/resourceType=GROUP, name=g, patternType=LITERAL/);
      expect(listed).toMatch(/principal=User:alice, host=\*, operation=READ, permissionType=ALLOW/);
      expect(listed).toMatch(/principal=User:\*, host=10.0.0.1, operation=ALL, permissionType=DENY/);
      expect(await acls('--list', '--topic', 'bcd', '--resource-pattern-type', 'match')).toContain('name=b');
      await acls('--remove', '--force', '--topic', 'a');
      expect((await cluster.client().admin().listAcls()).map(({ name }) => name).sort()).toEqual(['b', 'g']);
    } finally {
      tools.close();
      await cluster.stop();
    }
  },
  TIMEOUT_MS,
);
