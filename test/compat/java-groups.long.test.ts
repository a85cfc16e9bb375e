/** Tests the Java consumer with each group protocol and assignor while nodes are killed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { QUICK_JVM } from '../counterparts/java.ts';
import { GroupHistory } from './group-history.ts';
import { JavaMembers } from './java-members.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { type CompatCluster, leaderOf, run, startCluster } from './support.ts';

const PARTITIONS = 6;
const FETCH_TIMEOUT_MS = 300_000;
const ALL = Array.from({ length: PARTITIONS }, (_, partition) => partition);

const assignor = (name: string) => ({
  'partition.assignment.strategy': `org.apache.kafka.clients.consumer.${name}Assignor`,
  'heartbeat.interval.ms': '500',
});
/** The properties of each group's members. */
const GROUPS: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  range: assignor('Range'),
  roundrobin: assignor('RoundRobin'),
  sticky: assignor('Sticky'),
  cooperative: assignor('CooperativeSticky'),
  uniform: { 'group.protocol': 'consumer', 'group.remote.assignor': 'uniform' },
  'server-range': { 'group.protocol': 'consumer', 'group.remote.assignor': 'range' },
};

const eventually = <Value>(read: () => Value) => expect.poll(() => read(), { timeout: 60_000, interval: 50 });

describe.skipIf(!hasJava)("Java's consumer in groups (needs java and maven)", () => {
  let cluster: CompatCluster;
  let members: JavaMembers;
  const histories = new Map(Object.keys(GROUPS).map((group) => [group, new GroupHistory()]));
  const sent: string[] = [];

  beforeAll(async () => {
    kafkaClassPath();
    cluster = await startCluster();
    await cluster.client.admin().createTopic({ name: 'threads', partitions: PARTITIONS });
    members = new JavaMembers(cluster.kafka, (group) => histories.get(group) ?? new GroupHistory());
  }, FETCH_TIMEOUT_MS);

  afterAll(async () => {
    await members?.kill();
    await cluster?.stop();
  });

  /** Writes to each partition. */
  async function send(): Promise<void> {
    const producer = cluster.client.producer();
    const values = ALL.map((partition) => `${sent.length + partition}`);
    await Promise.all(
      values.map((value, partition) => producer.send({ topic: 'threads', partition, value })),
    );
    sent.push(...values);
    await producer.close();
  }

  const start = (group: string, number: number, more: Readonly<Record<string, string>> = {}) =>
    members.start(`${group}/${number}`, 'threads', { ...GROUPS[group], ...more });

  /** Resolves once each group has `count` members sharing the partitions and has read all records. */
  async function settled(count: number): Promise<void> {
    for (const [group, history] of histories) {
      await eventually(() => [history.owned.size, ...history.faults]).toEqual([count]);
      await eventually(() => [...history.owned].map(([, partitions]) => partitions.size)).toEqual(
        Array.from({ length: count }, () => PARTITIONS / count),
      );
      expect(history.shared, group).toEqual(ALL);
      await eventually(() => sent.filter((value) => !history.read.has(value))).toEqual([]);
      expect(history.faults).toEqual([]);
    }
  }

  const ownedBy = (number: number) =>
    [...histories].map(([group, history]) => [group, ...(history.owned.get(`${group}/${number}`) ?? [])]);

  /** Returns each member's number of assignments, omitting member number `except`. */
  const assignments = (except?: number) =>
    [...histories].map(([group, history]) =>
      [...history.assignments].filter(([member]) => member !== `${group}/${except}`),
    );

  test('a group grows and shrinks', async () => {
    for (const group of histories.keys()) for (const number of [1, 2]) start(group, number);
    await send();
    await settled(2);
    for (const group of histories.keys()) start(group, 3);
    await send();
    await settled(3);
    for (const group of histories.keys()) members.stop(`${group}/1`);
    await send();
    await settled(2);
  }, 120_000);

  /** Runs one of Kafka's tools and returns its output. */
  async function tool(name: string, ...args: string[]): Promise<string> {
    const java = [...QUICK_JVM, '-cp', kafkaClassPath(), `org.apache.kafka.tools.${name}`];
    const all = [...java, '--bootstrap-server', cluster.kafka, ...args];
    const { status, stdout, stderr } = await run('java', all);
    expect(status, stderr).toBe(0);
    return stdout;
  }

  test('kafka-console-consumer and the verifiable consumer read in groups', async () => {
    const count = ['--max-messages', `${sent.length}`];
    const [console, verifiable] = await Promise.all([
      tool(
        'consumer.ConsoleConsumer',
        ...['--topic', 'threads', '--group', 'console', '--from-beginning', ...count],
      ),
      tool(
        'VerifiableConsumer',
        ...['--topic', 'threads', '--group-id', 'verifiable', '--reset-policy', 'earliest', ...count],
      ),
    ]);
    expect(console.split('\n').filter((line) => sent.includes(line))).toHaveLength(sent.length);
    expect(verifiable).toContain('"name":"offsets_committed"');
    expect(verifiable).not.toContain('"success":false');
    for (const group of ['console', 'verifiable']) {
      const committed = await cluster.client.admin().fetchOffsets(group);
      expect(committed.reduce((sum, { offset }) => sum + offset, 0)).toBe(sent.length);
    }
  }, 120_000);

  test('kafka-consumer-groups describes groups of each kind', async () => {
    const describe = async (...args: string[]) => {
      const all = ['--describe', '--all-groups', ...args];
      const lines = (await tool('consumer.group.ConsumerGroupCommand', ...all)).split('\n');
      return (group: string) => lines.filter((line) => line.startsWith(`${group} `)).join('\n');
    };
    const [shown, states] = await Promise.all([describe('--members', '--verbose'), describe('--state')]);
    for (const [group, { owned }] of histories) {
      for (const [member, partitions] of owned)
        expect(shown(group)).toMatch(new RegExp(`${member} .* threads:${[...partitions].sort().join()} `));
      expect(states(group)).toMatch(/ Stable +2 *$/);
    }
    expect(states('cooperative')).toContain('cooperative-sticky');
    expect(states('server-range')).toMatch(/ range +Stable/);
    expect(states('console')).toMatch(/ Empty +0 *$/);
  }, 120_000);

  test.each([
    ['the leader of a partition', () => leaderOf(cluster, 'threads')],
    [
      'the coordinator',
      async () => cluster.local.node((await cluster.client.admin().describeCluster()).controllerId ?? -1),
    ],
  ])(
    'members keep consuming when %s is killed',
    async (_, find) => {
      const before = assignments();
      const node = await find();
      await node.end('kill');
      for (let round = 0; round < 5; round++) {
        await send();
        await sleep(200);
      }
      await settled(2);
      await cluster.local.start(node.id);
      await send();
      await settled(2);
      expect(assignments()).toEqual(before);
    },
    120_000,
  );

  test('static members restart, and the others do not notice', async () => {
    for (const group of histories.keys()) members.stop(`${group}/2`);
    for (const group of histories.keys()) members.stop(`${group}/3`);
    for (const history of histories.values()) await eventually(() => history.owned.size).toBe(0);
    const startStatic = (group: string, number: number) =>
      start(group, number, { 'group.instance.id': `${number}` });
    for (const group of histories.keys()) for (const number of [1, 2]) startStatic(group, number);
    await send();
    await settled(2);
    for (const number of [1, 2]) {
      const owned = ownedBy(number);
      const before = assignments(number);
      for (const group of histories.keys()) members.stop(`${group}/${number}`);
      for (const history of histories.values()) await eventually(() => history.owned.size).toBe(1);
      for (const group of histories.keys()) startStatic(group, number);
      await send();
      await settled(2);
      expect(ownedBy(number)).toEqual(owned);
      expect(assignments(number)).toEqual(before);
    }
  }, 120_000);
});
