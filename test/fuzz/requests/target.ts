/** Runs an in-process node with some data, and measures the cost of single requests. */
import { once } from 'node:events';
import { connect } from 'node:net';
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { WebSocket } from 'ws';
import type { Logger } from '../../../src/platform/ports.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { type Case, EXISTING } from './cases.ts';

const SECRET = 'known to the nodes alone';
const OWNER = { sasl: { username: 'test', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' } } as const;

/** The caller is anonymous. ACLs allow it everything or nothing, or the listener requires authentication. */
export type Caller = 'allowed' | 'denied' | 'unauthenticated';

export interface Cost {
  readonly cpuMs: number;
  readonly allocatedBytes: number;
  readonly responseBytes: number;
  readonly loggedBytes: number;
  /** The records that the request added to the metadata, counted as topics, partitions, ACLs, users and quotas. */
  readonly created: number;
  /** Log lines that show a bug in the node, whatever the request was. */
  readonly bugs: readonly string[];
}

export class Target {
  readonly #log = { bytes: 0, bugs: [] as string[] };
  #cluster!: TestCluster;
  #seeded = '';

  static async start(caller: Caller): Promise<Target> {
    const target = new Target();
    await target.#start(caller);
    return target;
  }

  get #image() {
    const { image } = this.#cluster.node(1);
    if (!image) throw this.#cluster.node(1).failure ?? new Error('the node is down');
    return image;
  }

  get topicId(): string {
    return this.#image.topicByName(EXISTING.topic)?.id ?? '';
  }

  /** True once requests have removed the data or added much to it. */
  get isSpent(): boolean {
    return this.#state() !== this.#seeded;
  }

  #state(): string {
    const { groups, brokerConfigs } = this.#image;
    const members = [...groups.values()].map((group) => group.members.size);
    return JSON.stringify([this.topicId, this.#objects(), members, brokerConfigs.size]);
  }

  #objects(): number {
    const { topics, acls, scramCredentials, clientQuotas } = this.#image;
    const partitions = [...topics.values()].reduce((sum, topic) => sum + topic.partitions.length, 0);
    return partitions + acls.size + scramCredentials.size + clientQuotas.size;
  }

  async #start(caller: Caller): Promise<void> {
    const line = (isError: boolean) => (fields: object, message: string) => {
      const { err } = fields as { err?: Error };
      this.#log.bytes += JSON.stringify(fields).length + message.length + (err?.message?.length ?? 0);
      // Generated requests are well-formed, so a `ProtocolError` means that the response was not.
      if (isError || err?.name === 'ProtocolError')
        this.#log.bugs.push(`${message}: ${err?.stack?.slice(0, 500)}`);
    };
    const logger: Logger = {
      debug() {},
      info: line(false),
      warn: line(false),
      error: line(true),
      child: () => logger,
    };
    const security = {
      acls: true,
      superUsers: ['User:admin'],
      clusterSecret: SECRET,
      loginRequired: caller === 'unauthenticated',
    };
    this.#cluster = await startCluster({ logger, config: { security }, startTimeoutMs: 60_000 });
    const client = this.#cluster.client(OWNER);
    const admin = client.admin();
    const { topic, partitions, group, transactionalId } = EXISTING;
    await admin.createTopic({ name: topic, partitions });
    const producer = client.producer({ transactionalId });
    await producer.transaction((transaction) =>
      transaction.send({ topic, partition: 0, value: 'x'.repeat(10_000) }),
    );
    await admin.alterOffsets(
      group,
      Array.from({ length: partitions }, (_, partition) => ({ topic, partition, offset: 0 })),
    );
    const allow = { permission: 'allow', operation: 'all', principal: 'User:ANONYMOUS', name: '*' } as const;
    const others = Array.from({ length: 500 }, (_, at) => ({ principal: `User:${at}`, name: `o${at}` }));
    const own = [
      ...(['topic', 'group', 'transactionalId'] as const).map((resource) => ({ ...allow, resource })),
      ...(['alter', 'alterConfigs', 'describeConfigs'] as const).map(
        (operation) => ({ ...allow, operation, resource: 'cluster', name: 'kafka-cluster' }) as const,
      ),
    ];
    await admin.createAcls([
      ...others.map((other) => ({ ...allow, ...other, resource: 'topic', pattern: 'prefixed' }) as const),
      ...(caller === 'allowed' ? own : []),
    ]);
    await client.close();
    this.#seeded = this.#state();
  }

  /** Sends a request, and measures this process until it is idle again. */
  async measure({ encoding, parts }: Case): Promise<Cost> {
    const message = Buffer.concat(parts);
    const connection = await this.#connect(encoding);
    Object.assign(this.#log, { bytes: 0, bugs: [] });
    const objects = this.#objects();
    const collections = new GCProfiler();
    collections.start();
    let allocatedBytes = -getHeapStatistics().used_heap_size;
    const startMs = cpuMs();
    connection.send(message);
    // Some requests wait for other clients, and some work continues after the response.
    for (let idle = 0, lastMs = startMs; idle < (connection.isOver() ? 1 : 20); lastMs = cpuMs()) {
      await new Promise((resolve) => setTimeout(resolve, 10));
      idle = cpuMs() - lastMs < 3 ? idle + 1 : 0;
    }
    const spentMs = cpuMs() - startMs;
    allocatedBytes += getHeapStatistics().used_heap_size;
    for (const { beforeGC, afterGC } of collections.stop().statistics)
      allocatedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
    connection.close();
    const { bytes: loggedBytes, bugs } = this.#log;
    const created = Math.max(0, this.#objects() - objects);
    return {
      cpuMs: spentMs,
      allocatedBytes,
      responseBytes: connection.received(),
      loggedBytes,
      created,
      bugs,
    };
  }

  async #connect(encoding: Case['encoding']) {
    const { kafkaAddress, url } = this.#cluster.node(1);
    const [host = '', port] = kafkaAddress.split(':');
    const socket = encoding === 'kafka' ? connect({ host, port: Number(port) }) : new WebSocket(url);
    const isWebSocket = socket instanceof WebSocket;
    let [received, isClosed] = [0, false];
    socket.on(isWebSocket ? 'message' : 'data', (bytes: Buffer) => {
      received += bytes.length;
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      isClosed = true;
    });
    await once(socket, isWebSocket ? 'open' : 'connect');
    return {
      send: (message: Buffer) => (isWebSocket ? socket.send(message) : socket.write(message)),
      close: () => (isWebSocket ? socket.terminate() : socket.destroy()),
      received: () => received,
      isOver: () => received > 0 || isClosed,
    };
  }

  stop(): Promise<void> {
    return this.#cluster.stop();
  }
}

/** Returns the process's CPU time, which is less sensitive to machine load than wall-clock time. */
function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
