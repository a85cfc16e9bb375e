import { execFile } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import type { Certificate } from '../../../src/cli/cluster/certificates.ts';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../../src/client/node.ts';
import { KafkaTools, type ToolsJvm } from '../../compat/kafka-tools.ts';
import { type Contender, NODES, type Stoppable, trusting } from './contender.ts';

interface Build {
  /** The directory that contains `bin/` and a built `dist/`. */
  readonly checkout: string;
  /** The parent of the clusters' data directories. */
  readonly parent: string;
  readonly jvm: ToolsJvm;
  readonly certificate: Certificate;
  /** Node settings. An older build rejects settings that it does not know. */
  readonly env?: Readonly<Record<string, string>>;
}

/** Three nodes of a build of Odradek, started through its own `bin/cluster`. */
export class OdradekCluster implements Stoppable {
  readonly #build: Build;
  readonly #dir: string;
  readonly #cluster: LocalCluster;
  readonly #client: Odradek;
  readonly #tools: KafkaTools;

  private constructor(build: Build, dir: string, cluster: LocalCluster) {
    this.#build = build;
    this.#dir = dir;
    this.#cluster = cluster;
    this.#client = new Odradek({ bootstrap: cluster.bootstrap });
    this.#tools = new KafkaTools(cluster.kafkaBootstrap, build.jvm);
  }

  static async start(build: Build): Promise<OdradekCluster> {
    const dir = mkdtempSync(join(build.parent, 'odradek-'));
    const layout = { nodes: NODES, basePort: await freeBasePort(NODES) };
    await run(build, dir, 'up', '--nodes', `${layout.nodes}`, '--base-port', `${layout.basePort}`);
    return new OdradekCluster(build, dir, LocalCluster.open(dir, layout));
  }

  /** Returns this cluster as a contender whose topics use the given `flush` config. */
  withTopics(name: string, flush: 'sync' | 'os'): Contender & Stoppable {
    const admin = this.#client.admin();
    const configs = { flush, 'min.insync.replicas': '2' };
    const cluster = this.#cluster;
    return {
      name,
      bootstrap: cluster.kafkaBootstrap,
      webSocketBootstrap: cluster.bootstrap,
      get pids() {
        return cluster.nodes.flatMap(({ pid }) => pid ?? []);
      },
      tools: this.#tools,
      // The listeners accept both TLS and plaintext connections.
      encrypted: { tools: this.#tools, props: trusting(this.#build.certificate) },
      createTopic: async (topic, partitions) => {
        await admin.createTopic({ name: topic, partitions, replicationFactor: NODES, configs });
      },
      deleteTopic: (topic) => admin.deleteTopics([topic]),
      kill: (node) => run(this.#build, this.#dir, 'kill', `${node}`),
      revive: (node) => run(this.#build, this.#dir, 'start', `${node}`),
      another: async () => (await OdradekCluster.start(this.#build)).withTopics(name, flush),
      stop: () => this.stop(),
    };
  }

  async stop(): Promise<void> {
    await this.#client.close();
    await Promise.all(this.#cluster.nodes.map((node) => node.end('kill')));
  }
}

async function run({ checkout, certificate, env }: Build, dir: string, ...command: string[]): Promise<void> {
  const { certFile, keyFile } = certificate;
  const tls = {
    ODRADEK_SECURITY_TLS_CERT_FILE: certFile,
    ODRADEK_SECURITY_TLS_KEY_FILE: keyFile,
    ODRADEK_SECURITY_TLS_MODE: 'allowed',
  };
  const args = [join(resolve(checkout), 'bin/cluster'), ...command, '--dir', dir];
  await promisify(execFile)(process.execPath, args, { env: { ...process.env, ...tls, ...env } });
}
