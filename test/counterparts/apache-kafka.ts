/** Nodes of Apache Kafka from its own jars, in KRaft mode. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Certificate } from '../../src/cli/cluster/certificates.ts';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { kafkaClassPath } from '../compat/kafka-jars.ts';
import { KafkaTools, type ToolsJvm } from '../compat/kafka-tools.ts';
import { propertiesOf, type Settings } from './properties.ts';

/** A JVM takes minutes to start on a machine that is busy with other work. */
const START_TIMEOUT_MS = 240_000;
/** Kafka requires 16 bytes in base64. Clusters have separate directories, so they can share the id. */
const CLUSTER_ID = Buffer.from('an-apache-kafka!').toString('base64url');

interface KafkaOptions {
  /** The directory in which to create the cluster's directory. The caller removes it. */
  readonly parent: string;
  readonly jvm: ToolsJvm;
  readonly nodes: number;
  /** Adds a TLS listener to each node. */
  readonly certificate?: Certificate;
  /** JVM options. */
  readonly java?: readonly string[];
  /** Configs of the nodes that differ from Kafka's defaults. */
  readonly settings?: Settings;
}

export class ApacheKafka {
  readonly bootstrap: string;
  readonly tlsBootstrap: string;
  readonly tools: KafkaTools;
  readonly #options: KafkaOptions;
  readonly #dir: string;
  readonly #base: number;
  readonly #processes = new Map<number, ChildProcess>();

  private constructor(options: KafkaOptions, base: number) {
    this.#options = options;
    this.#dir = mkdtempSync(join(options.parent, 'kafka-'));
    this.#base = base;
    this.bootstrap = this.#addresses(0).join(',');
    this.tlsBootstrap = this.#addresses(2).join(',');
    this.tools = new KafkaTools(this.bootstrap, options.jvm);
  }

  /** Formats and starts the nodes; resolves once all of them are unfenced. */
  static async start(options: KafkaOptions): Promise<ApacheKafka> {
    const cluster = new ApacheKafka(options, await freeBasePort(options.nodes * 3));
    try {
      for (const id of cluster.#ids) {
        const file = cluster.#configFile(id);
        writeFileSync(file, propertiesOf(cluster.#settings(id)));
        await options.jvm.run('kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', file);
        cluster.#spawn(id);
      }
      await cluster.#untilReady();
      return cluster;
    } catch (error) {
      await cluster.stop();
      throw error;
    }
  }

  get pids(): number[] {
    return [...this.#processes.values()].flatMap(({ pid }) => pid ?? []);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#processes.keys()].map((id) => this.kill(id)));
  }

  async kill(id: number): Promise<void> {
    const child = this.#processes.get(id);
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const exited = once(child, 'exit');
    child.kill('SIGKILL');
    await exited;
  }

  /** Restarts a killed node and waits until all nodes are ready. */
  async revive(id: number): Promise<void> {
    this.#spawn(id);
    await this.#untilReady();
  }

  get #ids(): number[] {
    return Array.from({ length: this.#options.nodes }, (_, index) => index + 1);
  }

  /** Each node has a port for clients, one for the quorum and one for TLS, in this order. */
  #addresses(kind: 0 | 1 | 2): string[] {
    return this.#ids.map((id) => `127.0.0.1:${this.#base + kind * this.#options.nodes + id}`);
  }

  #configFile(id: number): string {
    return join(this.#dir, `${id}.properties`);
  }

  #settings(id: number): Settings {
    const { nodes, certificate, settings } = this.#options;
    const [plain, quorum, tls] = ([0, 1, 2] as const).map((kind) => this.#addresses(kind)[id - 1]);
    const listeners = [`PLAINTEXT://${plain}`, `CONTROLLER://${quorum}`];
    return {
      'process.roles': 'broker,controller',
      'node.id': `${id}`,
      'controller.quorum.voters': this.#addresses(1)
        .map((address, index) => `${index + 1}@${address}`)
        .join(','),
      listeners: [...listeners, ...(certificate ? [`SSL://${tls}`] : [])].join(','),
      'controller.listener.names': 'CONTROLLER',
      'listener.security.protocol.map': 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL',
      'log.dirs': join(this.#dir, `${id}`),
      'default.replication.factor': `${nodes}`,
      'min.insync.replicas': `${Math.min(nodes, 2)}`,
      'offsets.topic.replication.factor': `${nodes}`,
      'transaction.state.log.replication.factor': `${nodes}`,
      'transaction.state.log.min.isr': `${Math.min(nodes, 2)}`,
      'share.coordinator.state.topic.replication.factor': `${nodes}`,
      'share.coordinator.state.topic.min.isr': `${Math.min(nodes, 2)}`,
      ...(certificate && this.#keyStore(certificate)),
      ...settings,
    };
  }

  /** Apache Kafka wants the key and the certificate in one file. */
  #keyStore({ keyFile, certFile }: Certificate): Settings {
    const file = join(this.#dir, 'node.pem');
    writeFileSync(file, [keyFile, certFile].map((part) => readFileSync(part)).join('\n'));
    return { 'ssl.keystore.type': 'PEM', 'ssl.keystore.location': file };
  }

  #spawn(id: number): void {
    const { java = [] } = this.#options;
    const args = [...java, '-cp', kafkaClassPath(), 'kafka.Kafka', this.#configFile(id)];
    // Use a separate session, as Odradek's nodes do, because Linux divides CPU time among sessions first.
    this.#processes.set(id, spawn('java', args, { stdio: 'ignore', detached: true }));
  }

  async #untilReady(): Promise<void> {
    const { jvm, nodes } = this.#options;
    const tool = 'org.apache.kafka.tools.ClusterTool';
    const deadlineMs = performance.now() + START_TIMEOUT_MS;
    for (;;) {
      const listed = await jvm
        .run(tool, 'list-endpoints', '--bootstrap-server', this.bootstrap)
        .catch(() => '');
      const alive = listed.match(/^\d+\s/gm)?.length ?? 0;
      if (alive === nodes) return;
      if (performance.now() > deadlineMs) throw new Error(`Apache Kafka has ${alive} of ${nodes} brokers`);
    }
  }
}
