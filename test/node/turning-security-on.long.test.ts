/**
 * Follows docs/operations/security.md on a running cluster: enables all security features, then rotates the
 * cluster secret, the certificates and a password. Records are produced and consumed throughout, and none is
 * rejected or lost.
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, copyFileSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import { Odradek, type OdradekOptions, type Producer, string } from '../../src/client/node.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import { nodeConfig } from '../../src/core/server/config/config-check.ts';
import { WsDialer } from '../../src/core/transport/websocket/ws-dialer.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';

const TOPIC = 'orders';
const PAUSE_MS = 20;
const TIMEOUT_MS = 300_000;
const OLD_SECRET = 'the first secret of the nodes';
const NEW_SECRET = 'the next secret of the nodes';
const hasOpenssl = spawnSync('openssl', ['version']).status === 0;

type Security = NonNullable<NodeConfigInput['security']>;

/** A continuous workload whose clients can be replaced, as in a redeployment. */
class Work {
  readonly #failures: unknown[] = [];
  readonly #acknowledged = new Set<string>();
  readonly #read = new Set<string>();
  readonly #writing: Promise<void>;
  #client: Odradek | undefined;
  #producer: Producer | undefined;
  #reading: Promise<void> = Promise.resolve();
  #isOver = false;
  #isWritten = false;

  constructor(client: Odradek) {
    void this.moveTo(client);
    this.#writing = this.#write();
  }

  /** Switches to a new client, which starts before the old one is closed. */
  async moveTo(client: Odradek): Promise<void> {
    const [before, readBefore] = [this.#client, this.#reading];
    this.#client = client;
    this.#producer = client.producer();
    this.#reading = this.#readWith(client);
    await readBefore;
    await before?.close();
  }

  async #write(): Promise<void> {
    for (let count = 0; !this.#isOver; count++) {
      const value = `v${count}`;
      await this.#producer?.send({ topic: TOPIC, value }).then(
        () => this.#acknowledged.add(value),
        (error: unknown) => this.#failures.push(error),
      );
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
    }
  }

  async #readWith(client: Odradek): Promise<void> {
    const consumer = client.consumer({ group: 'shop', value: string, autoOffsetReset: 'earliest' });
    try {
      await consumer.subscribe([TOPIC]);
      while (this.#client === client && !(this.#isWritten && this.#read.size >= this.#acknowledged.size))
        for (const { value } of await consumer.poll(100)) this.#read.add(String(value));
    } catch (error) {
      this.#failures.push(error);
    }
    await consumer.close();
  }

  /** Resolves once everything that was written has been read as well. */
  async end(): Promise<void> {
    this.#isOver = true;
    await this.#writing;
    this.#isWritten = true;
    await this.#reading;
    await this.#client?.close();
    expect(this.#failures).toEqual([]);
    expect(this.#acknowledged.size).toBeGreaterThan(0);
    expect([...this.#acknowledged].filter((value) => !this.#read.has(value))).toEqual([]);
  }
}

/** Performs a rolling restart with this `security` config. */
async function roll(cluster: TestCluster, security: Security): Promise<void> {
  const whole = nodeConfig({ nodeId: 1, dataDir: 'd', voters: ['1@h:1'], security });
  for (const node of cluster.nodes) {
    node.config = { ...node.config, security: whole.security };
    await node.restart();
    await cluster.untilHealthy({ timeoutMs: 60_000 });
  }
}

test.skipIf(!hasOpenssl)(
  'security is turned on and changed in a running cluster, node by node (needs openssl)',
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-security-'));
    const [old, next] = [makeCertificate(dir, 'old'), makeCertificate(dir, 'next')];
    const files = { certFile: join(dir, 'cert'), keyFile: join(dir, 'key'), caFile: join(dir, 'ca') };
    const take = ({ certFile, keyFile }: typeof old) => {
      copyFileSync(certFile, files.certFile);
      copyFileSync(keyFile, files.keyFile);
    };
    take(old);
    copyFileSync(old.certFile, files.caFile);

    // Twenty restarts with TLS handshakes are CPU-intensive, so elections can be slow on a busy machine.
    const patience = { startTimeoutMs: 60_000, config: { limits: { electionTimeoutMs: 3000 } } };
    const cluster = await startCluster({ nodes: 3, topics: [TOPIC], ...patience });
    const ca = [old, next].map(({ certFile }) => readFileSync(certFile, 'utf8'));
    const secure = (sasl: NonNullable<OdradekOptions['sasl']>) =>
      new Odradek(
        { bootstrap: cluster.bootstrap.replaceAll('ws:', 'wss:'), sasl },
        { dialer: new WsDialer({ identity: { pem: { ca: ca.join('\n') } } }) },
      );
    const work = new Work(new Odradek({ bootstrap: cluster.bootstrap }));

    // Enable security.
    const acls = { acls: true, superUsers: ['User:admin'] };
    const open = { ...acls, allowEveryoneIfNoAclFound: true, clusterSecret: OLD_SECRET };
    await roll(cluster, { ...open, tls: { ...files, mode: 'allowed' }, acceptUnprovenNodes: true });
    await roll(cluster, { ...open, tls: { ...files, mode: 'preferred' } });
    const owner = secure({ username: 'owner', password: OLD_SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' });
    await owner.admin().setPassword('admin', 'of admin');
    await owner.admin().setPassword('shop', 'of shop');
    await owner.close();
    await work.moveTo(secure({ username: 'shop', password: 'of shop' }));
    const admin = secure({ username: 'admin', password: 'of admin' });
    const allow = (user: string) => {
      const entry = { permission: 'allow', principal: `User:${user}` } as const;
      return admin.admin().createAcls([
        { ...entry, operation: 'read', resource: 'topic', name: TOPIC },
        { ...entry, operation: 'write', resource: 'topic', name: TOPIC },
        { ...entry, operation: 'read', resource: 'group', name: 'shop' },
      ]);
    };
    const everything = { permission: 'allow', principal: 'User:admin', operation: 'all' } as const;
    await admin.admin().createAcls([{ ...everything, resource: 'cluster', name: 'kafka-cluster' }]);
    await allow('shop');
    const closed = { ...acls, loginRequired: true, tls: files };
    await roll(cluster, { ...closed, clusterSecret: OLD_SECRET });
    const stranger = new Odradek({ bootstrap: cluster.bootstrap });
    await expect(stranger.admin({ timeoutMs: 300 }).listTopics()).rejects.toThrow();
    await stranger.close();

    // Rotate the cluster secret and the certificate together.
    appendFileSync(files.caFile, readFileSync(next.certFile));
    await roll(cluster, { ...closed, clusterSecret: OLD_SECRET, acceptedClusterSecrets: [NEW_SECRET] });
    take(next);
    await roll(cluster, { ...closed, clusterSecret: NEW_SECRET, acceptedClusterSecrets: [OLD_SECRET] });
    copyFileSync(next.certFile, files.caFile);
    await roll(cluster, { ...closed, clusterSecret: NEW_SECRET });

    // Rotate a password by switching to a new user.
    await admin.admin().setPassword('shop-2', 'of shop, the next');
    await allow('shop-2');
    await work.moveTo(secure({ username: 'shop-2', password: 'of shop, the next' }));
    await admin.admin().deleteUser('shop');
    await admin.admin().deleteAcls({ principal: 'User:shop' });

    await work.end();
    await admin.close();
    await cluster.stop();
    rmSync(dir, { recursive: true, force: true });
  },
  TIMEOUT_MS,
);
