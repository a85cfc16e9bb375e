/**
 * Three machines with host names, on a bridge. This process must run in its own network, mount and PID namespaces
 * (`main.ts`), so nothing here outlives it or touches the host.
 */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, openSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { NameServer } from './name-server.ts';

export const IDS = [1, 2, 3] as const;
const PORTS = { ws: 7001, kafka: 9092 } as const;
const ROOT = join(import.meta.dirname, '../../..');
const NETWORK = '198.18.0';
const NAME_SERVERS = [`${NETWORK}.253`, `${NETWORK}.254`];

const hostOf = (id: number): string => `node-${id}.test`;
const run = (line: string): void => void execFileSync('sh', ['-ec', line]);

export class Site {
  readonly records = new Map<string, string>(IDS.map((id) => [hostOf(id), `${NETWORK}.${id}`]));
  readonly bootstrap = IDS.map((id) => `ws://${hostOf(id)}:${PORTS.ws}`).join();
  readonly brokers = IDS.map((id) => `${hostOf(id)}:${PORTS.kafka}`);
  nameServers: readonly NameServer[] = [];
  readonly #dir: string;
  readonly #processes = new Map<number, ChildProcess>();

  constructor(dir: string) {
    this.#dir = dir;
  }

  /** Each machine gets a volume of this size. */
  async create(volumeMiB: number): Promise<void> {
    const resolver = join(this.#dir, 'resolv.conf');
    writeFileSync(resolver, NAME_SERVERS.map((address) => `nameserver ${address}\n`).join(''));
    run(`mount --bind '${resolver}' /etc/resolv.conf; mkdir -p /run/netns; mount -t tmpfs none /run/netns
      ip link set lo up; ip link add name switch type bridge; ip link set switch mtu 1499; ip link set switch mtu 1500 up`);
    for (const address of NAME_SERVERS) run(`ip addr add ${address}/24 dev switch`);
    for (const id of IDS) {
      mkdirSync(join(this.#dir, `${id}`));
      // Without segmentation offload, packets have the size that they would have on a wire.
      run(`mount -t tmpfs -o size=${volumeMiB}m none '${this.#dir}/${id}'
        ip netns add m${id}; ip link add name port${id} type veth peer name eth0 netns m${id}
        ip link set port${id} master switch up; ip -n m${id} link set eth0 gso_max_segs 1 up
        ip -n m${id} link set lo up; ip -n m${id} addr add ${NETWORK}.${id}/24 dev eth0`);
    }
    run('ip link set switch gso_max_segs 1');
    this.nameServers = await Promise.all(
      NAME_SERVERS.map((address) => NameServer.start(address, this.records)),
    );
    for (const id of IDS) this.start(id);
  }

  start(id: number): void {
    const config = {
      nodeId: id,
      dataDir: join(this.#dir, `${id}/data`),
      host: '0.0.0.0',
      advertisedHost: hostOf(id),
      port: PORTS.ws,
      kafka: { port: PORTS.kafka },
      voters: IDS.map((voter) => `${voter}@${hostOf(voter)}:${PORTS.ws}`),
      topicDefaults: { replicationFactor: 3, minInsyncReplicas: 2 },
      limits: { retentionCheckMs: 1000, trashDelayMs: 0 },
    };
    const file = join(this.#dir, `${id}.json`);
    writeFileSync(file, JSON.stringify(config));
    const log = openSync(join(this.#dir, `${id}.log`), 'a');
    const node = [
      process.execPath,
      '--import',
      join(ROOT, 'chaos/real/nemesis/shim.mjs'),
      join(ROOT, 'bin/odradek'),
    ];
    const child = spawn('nsenter', [`--net=/run/netns/m${id}`, ...node, 'start', '--config', file], {
      stdio: ['ignore', log, log],
      env: { ...process.env, CHAOS_CONTROL: join(this.#dir, `${id}.control`) },
    });
    this.#processes.set(id, child);
  }

  async kill(id: number): Promise<void> {
    const child = this.#processes.get(id) as ChildProcess;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }

  /** Drops all packets that arrive at the machine's listening ports. */
  closePorts(id: number): void {
    run(`ip -n m${id} rule add pref 100 lookup local; ip -n m${id} rule del pref 0`);
    for (const port of Object.values(PORTS))
      run(`ip -n m${id} rule add pref 10 iif eth0 ipproto tcp dport ${port} blackhole`);
  }

  /** Drops the packets of the connections that the machine opens to other nodes. */
  blockEgress(id: number): void {
    run(`ip -n m${id} neigh add ${NETWORK}.99 lladdr 02:de:ad:00:00:01 dev eth0 nud permanent
      ip -n m${id} route add default via ${NETWORK}.99 table 9
      ip -n m${id} rule add pref 10 iif lo ipproto tcp dport ${PORTS.ws} lookup 9`);
  }

  /** Makes the switch drop larger packets to and from the machine, without an ICMP message. */
  limitPackets(id: number, bytes: number): void {
    run(`ip link set port${id} mtu ${bytes}`);
  }

  /** Limits the bandwidth towards the machine. */
  limitRate(id: number, kilobitsPerSecond: number): void {
    run(`tc qdisc add dev port${id} root tbf rate ${kilobitsPerSecond}kbit burst 16kb latency 20ms`);
  }

  slowDownDisk(id: number, delayMs: number): void {
    const disk = [{ operation: 'sync', path: '.', chance: 1, delayMs }];
    writeFileSync(join(this.#dir, `${id}.control`), JSON.stringify({ disk }));
  }

  /** Lets the node run only now and then, as a scheduler does on an overloaded machine. */
  async starve(id: number, runMs: number, waitMsMax: number): Promise<never> {
    for (const child = this.#processes.get(id) as ChildProcess; ;) {
      child.kill('SIGSTOP');
      await sleep(Math.random() * waitMsMax);
      child.kill('SIGCONT');
      await sleep(runMs);
    }
  }

  /** Gives each machine the address of the next one. Returns a function that updates the DNS records. */
  rotateAddresses(): () => void {
    const addressOf = (id: number) => `${NETWORK}.${(id % IDS.length) + 1}`;
    for (const id of IDS)
      run(`ip -n m${id} addr flush dev eth0; ip -n m${id} addr add ${addressOf(id)}/24 dev eth0`);
    run('ip neigh flush dev switch');
    return () => {
      for (const id of IDS) this.records.set(hostOf(id), addressOf(id));
    };
  }

  /** Returns the lines that a node has logged. */
  log(id: number): string {
    return readFileSync(join(this.#dir, `${id}.log`), 'utf8');
  }

  /** Waits until a path returns 200 at every address. Unlike `get`, it starts no processes, but needs a working network. */
  async untilOk(path: string): Promise<void> {
    const statusAt = (id: number) =>
      fetch(`http://${NETWORK}.${id}:${PORTS.ws}${path}`, { headers: { connection: 'close' } }).then(
        ({ status }) => status,
        () => 0,
      );
    for (const id of IDS) while ((await statusAt(id)) !== 200) await sleep(100);
  }

  /** Returns the status and the body of a node's response, or status 0 without one. */
  async get(id: number, path: string): Promise<{ status: number; body: string }> {
    // The machine's own loopback address passes every fault.
    const script = `fetch('http://127.0.0.1:${PORTS.ws}${path}').then(async (r) => console.log(r.status + await r.text()))`;
    const command = [`--net=/run/netns/m${id}`, process.execPath, '-e', script];
    const { stdout } = await promisify(execFile)('nsenter', command).catch(() => ({ stdout: '0' }));
    return { status: Number(stdout.slice(0, 3)), body: stdout.slice(3) };
  }

  /** Runs the command line, and returns all of its output. */
  async odradek(...args: string[]): Promise<string> {
    const command = [join(ROOT, 'bin/odradek'), ...args, '--bootstrap', this.bootstrap];
    const { stdout, stderr } = await promisify(execFile)(process.execPath, command).catch((error) => error);
    return stdout + stderr;
  }
}
