/** A node in this process, with some data, to which the fuzzers send their requests. */
import { once } from 'node:events';
import { Agent, request } from 'node:http';
import { connect } from 'node:net';
import { WebSocket } from 'ws';
import type { Logger } from '../../../src/core/platform/ports.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { times } from './draw.ts';

const SECRET = 'known to the nodes alone';
const OWNER = { sasl: { username: 'test', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' } } as const;
/** The node keeps its records in memory, so it is replaced after receiving this much. */
const RECEIVED_BYTES_MAX = 50_000_000;

/** The resources that exist on the node before each case. The topic has one record of `recordBytes`. */
export const EXISTING = {
  topic: 'orders',
  partitions: 100,
  recordBytes: 10_000,
  group: 'readers',
  transactionalId: 'writer',
};
/** The prefix of the keys that a key-scoped caller may read. */
export const KEY_SCOPE = 'k';
/** A small budget exposes work that is not charged to it. */
export const EXPANDED_BYTES_MAX = 16 * 2 ** 20;

export interface Setup {
  /**
   * The caller is anonymous. ACLs allow it everything, or to read only the keys that start with `KEY_SCOPE`, or nothing,
   * or the listener requires authentication.
   */
  readonly caller: 'allowed' | 'key-scoped' | 'denied' | 'unauthenticated';
  readonly workMax?: number;
}

export interface HttpRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
}

export class Target {
  /** What the node has logged. `faults` show a bug in the node, whatever the request was. */
  readonly log = { bytes: 0, faults: [] as string[] };
  receivedBytes = 0;
  readonly #agent = new Agent({ keepAlive: true });
  #cluster!: TestCluster;
  #seeded = '';

  static async start(setup: Setup): Promise<Target> {
    const target = new Target();
    await target.#start(setup);
    return target;
  }

  get #image() {
    const { image } = this.#cluster.node(1);
    if (!image) throw this.#cluster.node(1).failure ?? new Error('the node is down');
    return image;
  }

  topicId(name: string): string {
    return this.#image.topicByName(name)?.id ?? '';
  }

  /** The number of partitions, ACLs, users and quotas. */
  get objects(): number {
    const { topics, acls, scramCredentials, clientQuotas } = this.#image;
    const partitions = [...topics.values()].reduce((sum, topic) => sum + topic.partitions.length, 0);
    return partitions + acls.size + scramCredentials.size + clientQuotas.size;
  }

  /** True once requests have removed the data or added much to it. */
  get isSpent(): boolean {
    return this.#state() !== this.#seeded || this.receivedBytes > RECEIVED_BYTES_MAX;
  }

  #state(): string {
    const { groups, brokerConfigs, acls, clientQuotas } = this.#image;
    const members = [...groups.values()].map((group) => group.members.size);
    const sizes = [Math.floor(this.objects / 1000), acls.size, clientQuotas.size, brokerConfigs.size];
    return JSON.stringify([this.topicId(EXISTING.topic), members, sizes]);
  }

  /** Runs an administrator's client, and closes it so that it adds nothing to the measurements. */
  async asOwner(use: (client: ReturnType<TestCluster['client']>) => Promise<unknown>): Promise<void> {
    const client = this.#cluster.client(OWNER);
    await use(client);
    await client.close();
  }

  async #start({ caller, workMax }: Setup): Promise<void> {
    const line = (isError: boolean) => (fields: object, message: string) => {
      const { err } = fields as { err?: Error };
      this.log.bytes += JSON.stringify(fields).length + message.length + (err?.message?.length ?? 0);
      // Generated requests are well-formed, so a `ProtocolError` means that the response was not.
      if (isError || err?.name === 'ProtocolError')
        this.log.faults.push(`${message}: ${err?.stack?.slice(0, 500)}`);
    };
    const logger: Logger = {
      debug() {},
      info: line(false),
      warn: line(false),
      error: line(true),
      child: () => logger,
    };
    const config = {
      security: {
        acls: true,
        superUsers: ['User:admin'],
        clusterSecret: SECRET,
        loginRequired: caller === 'unauthenticated',
      },
      // On a busy machine, a large request would outlast the default session, and the node would be fenced.
      limits: { brokerSessionTimeoutMs: 600_000, decompressedBytesMax: EXPANDED_BYTES_MAX },
      ...(workMax !== undefined && { registry: { workMax } }),
    };
    this.#cluster = await startCluster({ logger, config, startTimeoutMs: 120_000 });
    await this.asOwner(async (client) => {
      const admin = client.admin();
      const { topic, partitions, recordBytes, group, transactionalId } = EXISTING;
      await admin.createTopic({ name: topic, partitions });
      await client
        .producer({ transactionalId })
        .transaction((transaction) =>
          transaction.send({ topic, partition: 0, value: 'x'.repeat(recordBytes) }),
        );
      await admin.alterOffsets(
        group,
        times(partitions, (partition) => ({ topic, partition, offset: 0 })),
      );
      await admin.createAcls(aclsOf(caller));
    });
    this.#seeded = this.#state();
  }

  async connect(encoding: 'kafka' | 'websocket', onMessage?: (bytes: Buffer) => void) {
    const { kafkaAddress, url } = this.#cluster.node(1);
    const [host = '', port] = kafkaAddress.split(':');
    const socket = encoding === 'kafka' ? connect({ host, port: Number(port) }) : new WebSocket(url);
    const isWebSocket = socket instanceof WebSocket;
    const connection = {
      receivedBytes: 0,
      isClosed: false,
      send: (message: Buffer) => void (isWebSocket ? socket.send(message) : socket.write(message)),
      close: () => void (isWebSocket ? socket.terminate() : socket.destroy()),
    };
    socket.on(isWebSocket ? 'message' : 'data', (bytes: Buffer) => {
      connection.receivedBytes += bytes.length;
      onMessage?.(bytes);
    });
    socket.on('error', () => {});
    socket.on('close', () => {
      connection.isClosed = true;
    });
    await once(socket, isWebSocket ? 'open' : 'connect');
    return connection;
  }

  /**
   * Starts an HTTP request. Only the start of the response is kept. The status stays 0 if the node closes the
   * connection first, which it may do to a request that it rejects.
   */
  http({ method, path, headers, body }: HttpRequest) {
    const { hostname, port } = new URL(this.#cluster.node(1).url);
    const outgoing = request({ hostname, port, method, path, headers, agent: this.#agent });
    const exchange = {
      status: 0,
      start: '',
      bytes: 0,
      ended: new Promise<void>((resolve) => outgoing.on('close', resolve)),
      close: () => void outgoing.destroy(),
    };
    outgoing.on('response', (response) => {
      exchange.status = response.statusCode ?? 0;
      response.on('data', (chunk: Buffer) => {
        exchange.start ||= chunk.toString('utf8', 0, 200);
        exchange.bytes += chunk.length;
      });
    });
    outgoing.on('error', () => {}).end(body);
    return exchange;
  }

  stop(): Promise<void> {
    this.#agent.destroy();
    return this.#cluster.stop();
  }
}

function aclsOf(caller: Setup['caller']) {
  const allow = { permission: 'allow', operation: 'all', principal: 'User:ANONYMOUS', name: '*' } as const;
  const topics = { ...allow, resource: 'topic' } as const;
  const own = {
    allowed: [
      ...(['topic', 'group', 'transactionalId'] as const).map((resource) => ({ ...allow, resource })),
      ...(['alter', 'alterConfigs', 'describeConfigs'] as const).map(
        (operation) => ({ ...allow, operation, resource: 'cluster', name: 'kafka-cluster' }) as const,
      ),
    ],
    'key-scoped': [
      { ...topics, operation: 'write' } as const,
      { ...topics, operation: 'read', keys: `${KEY_SCOPE}*` } as const,
    ],
    denied: [],
    unauthenticated: [],
  };
  return [
    ...times(
      500,
      (at) => ({ ...topics, principal: `User:${at}`, name: `o${at}`, pattern: 'prefixed' }) as const,
    ),
    ...own[caller],
  ];
}
