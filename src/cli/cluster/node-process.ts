import { type ChildProcess, spawn } from 'node:child_process';
import { closeSync, existsSync, openSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isFileLocked, lockFile } from '../../core/platform/disk/file-lock.ts';
import { packageRoot } from '../../core/platform/process/package.ts';
import { addressText } from '../../core/platform/text/address.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { makeDirectory } from './make-directory.ts';
import { isListening, probeReadiness } from './readiness.ts';

type NodeState = 'ready' | 'starting' | 'stopped';

export interface NodeStatus {
  readonly id: number;
  readonly pid: number | null;
  readonly state: NodeState;
  readonly listeners: readonly string[];
  /** The reason why a running node is not ready yet; null when it is ready or stopped. */
  readonly waitingFor: string | null;
}

/** The ports, the host and the environment of a node. */
interface NodeEndpoint {
  readonly port: number;
  readonly kafkaPort: number;
  /**
   * The dedicated port of the schema registry. If it is already in use, the registry is available only under
   * `/registry` on the node's main port.
   */
  readonly registryPort?: number;
  /** The address to listen on, 127.0.0.1 by default. */
  readonly host?: string;
  /** A command prefix for the node process, for example to run it in a network namespace. */
  readonly within?: readonly string[];
  /** Environment variables in addition to those of this process. */
  readonly env?: Readonly<Record<string, string>> | undefined;
  /** The CA certificate that verifies the node. Set only if the node requires TLS. */
  readonly caFile?: string | undefined;
}

const LOCALHOST = '127.0.0.1';
/**
 * The wait between SIGTERM and SIGKILL when stopping a node. It exceeds the controlled shutdown timeout, so
 * that the node has time to shut down gracefully.
 */
const STOP_TIMEOUT_MS = 15_000;
/** Maximum wait for the kernel to close the sockets of a dead process. */
const CLOSE_TIMEOUT_MS = 5000;
const POLL_MS = 10;
/** Interval between readiness probes while a node logs nothing. More frequent probes would slow its startup. */
const QUIET_MS_MAX = 100;

/** One node of a local cluster: its process, directory and log file. */
export class NodeProcess {
  readonly id: number;
  readonly port: number;
  readonly kafkaPort: number;
  readonly host: string;
  readonly #registryPort: number | undefined;
  readonly #within: readonly string[];
  readonly #env: Readonly<Record<string, string>>;
  readonly #caFile: string | undefined;
  readonly #dir: string;
  readonly #overrides: readonly string[];
  #spawning: Promise<void> | undefined;
  /** The child process that this object spawned most recently. */
  #child: ChildProcess | undefined;

  constructor(id: number, clusterDir: string, endpoint: NodeEndpoint, overrides: readonly string[]) {
    this.id = id;
    this.port = endpoint.port;
    this.kafkaPort = endpoint.kafkaPort;
    this.#registryPort = endpoint.registryPort;
    this.host = endpoint.host ?? LOCALHOST;
    this.#within = endpoint.within ?? [];
    this.#env = endpoint.env ?? {};
    this.#caFile = endpoint.caFile;
    this.#dir = resolve(clusterDir, `node-${id}`);
    this.#overrides = overrides;
  }

  get url(): string {
    return `${this.#caFile ? 'wss' : 'ws'}://${addressText(this.host, this.port)}`;
  }

  /**
   * The schema registry URL. It uses the dedicated port if that was free at startup, otherwise the node's
   * port.
   */
  get registryUrl(): string {
    if (this.hasRegistryPort) return readFileSync(this.#registryFile, 'utf8');
    return `http://${addressText(this.host, this.port)}/registry`;
  }

  get hasRegistryPort(): boolean {
    return existsSync(this.#registryFile);
  }

  get #registryFile(): string {
    return join(this.#dir, 'registry');
  }

  get #pidFile(): string {
    return join(this.#dir, 'pid');
  }

  /** The node inherits the lock of this file, on the systems that have such locks. */
  get #runningFile(): string {
    return join(this.#dir, 'running');
  }

  /** Creating this file replaces SIGTERM on Windows, where that signal terminates a process immediately. */
  get #stopFile(): string | undefined {
    return process.platform === 'win32' ? join(this.#dir, 'stop') : undefined;
  }

  get dataDir(): string {
    return join(this.#dir, 'data');
  }

  get logFile(): string {
    return join(this.#dir, 'node.log');
  }

  /** The id of the running process; null when there is none. */
  get pid(): number | null {
    if (!existsSync(this.#pidFile)) return null;
    const pid = Number(readFileSync(this.#pidFile, 'utf8'));
    return Number.isSafeInteger(pid) && pid > 0 && this.#isOurs(pid) ? pid : null;
  }

  /**
   * Starts the node as a detached process. Does nothing if the node is already running or starting.
   * @throws Error if one of its ports is in use
   */
  spawn(): Promise<void> {
    this.#spawning ??= this.#spawn().finally(() => {
      this.#spawning = undefined;
    });
    return this.#spawning;
  }

  async #spawn(): Promise<void> {
    if (this.pid !== null) return;
    for (const port of [this.port, this.kafkaPort]) {
      if (!(await isListening(this.host, port))) continue;
      const option = port === this.port ? '--base-port' : '--kafka-base-port';
      throw new Error(
        `port ${port}, which node ${this.id} needs, is in use by another process; stop that process or choose other ports (${option}, with another --dir)`,
      );
    }
    makeDirectory(this.#dir);
    const port = this.#registryPort;
    const isFree = port !== undefined && !(await isListening(this.host, port));
    if (isFree) writeFileSync(this.#registryFile, `http://${addressText(this.host, port)}`);
    else rmSync(this.#registryFile, { force: true });
    // Another command may have started the node meanwhile. The lock must never vouch for an older process id.
    if (this.pid !== null) return;
    for (const file of [this.#pidFile, this.#stopFile]) if (file) rmSync(file, { force: true });
    const lock = lockFile(this.#runningFile);
    if (lock === 'busy') throw new Error(`node ${this.id} is being started by another command`);
    const log = openSync(this.logFile, 'a');
    const inherited = lock === 'unsupported' ? [] : [lock];
    // The node inherits our Node.js options, such as a heap limit or a profiler. It gets a larger thread pool
    // because it syncs all dirty partitions concurrently, one per thread.
    const [command = process.execPath, ...args] = [
      ...this.#within,
      process.execPath,
      ...process.execArgv,
      ...this.#commandLine(isFree ? [`registry.port=${port}`] : []),
    ];
    const child = spawn(command, args, {
      cwd: packageRoot,
      detached: true,
      stdio: ['ignore', log, log, ...inherited],
      env: { UV_THREADPOOL_SIZE: '16', ...process.env, ...this.#env, ODRADEK_STOP_FILE: this.#stopFile },
    });
    for (const descriptor of [log, ...inherited]) closeSync(descriptor);
    child.unref();
    writeFileSync(this.#pidFile, `${child.pid}`);
    this.#child = child;
  }

  async status(): Promise<NodeStatus> {
    const { pid } = this;
    if (pid === null) return { id: this.id, pid, state: 'stopped', listeners: [], waitingFor: null };
    const { ready, reason } = await probeReadiness(this.host, this.port, this.#caFile);
    return {
      id: this.id,
      pid,
      state: ready ? 'ready' : 'starting',
      listeners: [this.url, `kafka://${addressText(this.host, this.kafkaPort)}`],
      waitingFor: ready ? null : reason,
    };
  }

  /**
   * Waits until the node is ready.
   * @throws Error with the tail of the node's log, if the process exits or the deadline passes
   */
  async untilReady(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    for (;;) {
      if (signal?.aborted) throw new Error(`interrupted before node ${this.id} was ready`);
      const loggedBytes = this.#loggedBytes;
      const status = await this.status();
      if (status.state === 'ready') return;
      if (status.state === 'stopped')
        throw new Error(`node ${this.id} exited during startup:\n${this.logTail(5)}`);
      if (Date.now() > deadlineMs) {
        throw new Error(
          `node ${this.id} is not ready: it is waiting for ${status.waitingFor}\n${this.logTail(5)}`,
        );
      }
      await this.#untilLogGrows(loggedBytes);
    }
  }

  get #loggedBytes(): number | undefined {
    return statSync(this.logFile, { throwIfNoEntry: false })?.size;
  }

  /** Waits until the log file grows beyond `loggedBytes`, for at most `QUIET_MS_MAX`. */
  async #untilLogGrows(loggedBytes: number | undefined): Promise<void> {
    const sinceMs = Date.now();
    while (this.#loggedBytes === loggedBytes && Date.now() - sinceMs < QUIET_MS_MAX)
      await sleep(nodeTimers, POLL_MS);
  }

  /**
   * Terminates the process. `kill` sends SIGKILL. `stop` requests a graceful shutdown, followed by SIGKILL
   * after a timeout. Returns false if the node was not running.
   */
  async end(how: 'kill' | 'stop'): Promise<boolean> {
    const { pid } = this;
    if (pid === null) return false;
    if (how === 'stop' && this.#stopFile) writeFileSync(this.#stopFile, '');
    else signal(pid, how === 'kill' ? 'SIGKILL' : 'SIGTERM');
    const deadlineMs = Date.now() + STOP_TIMEOUT_MS;
    while (this.#isOurs(pid)) {
      if (Date.now() > deadlineMs) signal(pid, 'SIGKILL');
      await sleep(nodeTimers, POLL_MS);
    }
    await this.#untilClosed();
    rmSync(this.#pidFile, { force: true });
    return true;
  }

  /**
   * Waits until the node's ports are closed, so that an immediate restart can bind them. Waiting for the
   * process is not enough: its exit is detected through /proc, where its command line disappears before the
   * kernel closes its sockets.
   */
  async #untilClosed(): Promise<void> {
    const deadlineMs = Date.now() + CLOSE_TIMEOUT_MS;
    for (const port of [this.port, this.kafkaPort]) {
      while (Date.now() < deadlineMs && (await isListening(this.host, port)))
        await sleep(nodeTimers, POLL_MS);
    }
  }

  /** Sends a signal without waiting for its effect. Returns false when the node is not running. */
  signal(name: NodeJS.Signals): boolean {
    const { pid } = this;
    if (pid !== null) signal(pid, name);
    return pid !== null;
  }

  logTail(lines: number): string {
    if (!existsSync(this.logFile)) return '';
    return readFileSync(this.logFile, 'utf8').trimEnd().split('\n').slice(-lines).join('\n');
  }

  get #dataDirSetting(): string {
    return `dataDir=${this.dataDir}`;
  }

  #commandLine(more: readonly string[]): string[] {
    const template = join(packageRoot, 'config', `node-${Math.min(this.id, 3)}.yaml`);
    const settings = [
      `nodeId=${this.id}`,
      `port=${this.port}`,
      `kafka.port=${this.kafkaPort}`,
      ...(this.host === LOCALHOST ? [] : [`host=${this.host}`]),
      `rack=rack-${this.id}`,
      this.#dataDirSetting,
      ...more,
      ...this.#overrides,
    ];
    const sets = settings.flatMap((setting) => ['--set', setting]);
    return [join(packageRoot, 'bin/odradek'), 'start', '--config', template, ...sets];
  }

  /** Returns true if `pid` is this node's running process, and has not been reused by another process. */
  #isOurs(pid: number): boolean {
    // If this object spawned the process, use its exit status instead of checking its command line in /proc.
    // That command line is briefly empty during exec, so a starting node would appear to have exited and
    // would be started twice.
    if (pid === this.#child?.pid) return this.#child.exitCode === null && this.#child.signalCode === null;
    try {
      process.kill(pid, 0);
    } catch {
      return false;
    }
    if (!existsSync('/proc/self/cmdline')) return isFileLocked(this.#runningFile);
    try {
      return readFileSync(`/proc/${pid}/cmdline`, 'utf8').split('\0').includes(this.#dataDirSetting);
    } catch {
      return false;
    }
  }
}

/** Sends a signal, ignoring the error if the process has already exited. */
function signal(pid: number, name: NodeJS.Signals): void {
  try {
    process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
