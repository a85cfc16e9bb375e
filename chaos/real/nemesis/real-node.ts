import { existsSync, mkdirSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodeProcess } from '../../../src/cli/cluster/node-process.ts';
import type { Volume } from './volume.ts';

/** A disk fault for `shim.mjs` to inject. */
export interface DiskFault {
  readonly operation: 'write' | 'sync' | 'read';
  /** A regular expression over paths. */
  readonly path: string;
  /** The probability per matching operation. */
  readonly chance: number;
  /** If omitted, the operation is only delayed. */
  readonly error?: 'EIO' | 'ENOSPC';
  readonly delayMs?: number;
}

const START_TIMEOUT_MS = 60_000;
/** A node that rejects its data directory exits within this time. */
const STARTUP_FAILURE_TIMEOUT_MS = 10_000;
/** The time for the process to reload the control file, or to exit because of the last injected error. */
const RECOVER_MS = 300;

/** Controls the process and disk of one node under test. */
export class RealNode {
  readonly id: number;
  readonly #process: NodeProcess;
  readonly #controlFile: string;
  #connect: Readonly<Record<string, string>> = {};
  #disk: readonly DiskFault[] = [];
  #isPaused = false;
  #isCorrupt = false;

  /** The node's dedicated data volume, if it has one. */
  readonly volume: Volume | undefined;

  constructor(process: NodeProcess, controlFile: string, volume?: Volume) {
    this.id = process.id;
    this.volume = volume;
    this.#process = process;
    this.#controlFile = controlFile;
  }

  get url(): string {
    return this.#process.url;
  }

  get dataDir(): string {
    return this.#process.dataDir;
  }

  get logFile(): string {
    return this.#process.logFile;
  }

  get isRunning(): boolean {
    return this.#process.pid !== null;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /** True if the node's files were corrupted since the last wipe. Some corruption may still be undetected. */
  get isCorrupt(): boolean {
    return this.#isCorrupt;
  }

  markCorrupt(): void {
    this.#isCorrupt = true;
  }

  /** Makes the node connect to the given proxy addresses instead of its peers. */
  redirect(addresses: Readonly<Record<string, string>>): void {
    this.#connect = addresses;
    this.#writeControl();
  }

  /** Replaces the active disk faults. Takes effect within 20 ms. */
  setDisk(faults: readonly DiskFault[]): void {
    this.#disk = faults;
    this.#writeControl();
  }

  /** Clears the disk faults, and restarts the node if they made it exit. */
  async clearDiskFaults(): Promise<void> {
    this.setDisk([]);
    await sleep(RECOVER_MS);
    await this.spawn();
  }

  /** Starts the process without waiting for it to become ready. */
  async spawn(): Promise<void> {
    this.#isPaused = false;
    await this.#process.spawn();
  }

  /**
   * Starts the process if necessary and waits until it is ready.
   * @throws Error on timeout, with the reason why the node is not ready.
   */
  async start(): Promise<void> {
    await this.spawn();
    await this.untilReady();
  }

  /**
   * Starts a node whose files may be corrupt. If it exits, wipes its disk and starts it again, as its log
   * advises. A node that runs but is not ready is left alone, because it may depend on nodes that are healed
   * later.
   */
  async startOrReplace(): Promise<void> {
    await this.spawn();
    try {
      await this.untilReady(STARTUP_FAILURE_TIMEOUT_MS);
    } catch {
      if (this.isRunning) return;
      this.wipe();
      await this.spawn();
    }
  }

  async untilReady(timeoutMs = START_TIMEOUT_MS): Promise<void> {
    await this.#process.untilReady(Date.now() + timeoutMs);
  }

  /** Sends SIGKILL. */
  async kill(): Promise<void> {
    await this.#process.end('kill');
    this.#isPaused = false;
  }

  /** Sends SIGTERM, and kills the node if it has not exited after 15 s. */
  async stop(): Promise<void> {
    this.resume();
    await this.#process.end('stop');
  }

  pause(): void {
    this.#isPaused = this.#process.signal('SIGSTOP');
  }

  resume(): void {
    this.#process.signal('SIGCONT');
    this.#isPaused = false;
  }

  /** Deletes all of the node's data. The node must be stopped. */
  wipe(): void {
    if (this.isRunning) throw new Error(`cannot wipe node ${this.id} while it is running`);
    this.#isCorrupt = false;
    // Keep the directory itself, which may be a mount point.
    for (const name of existsSync(this.dataDir) ? readdirSync(this.dataDir) : [])
      rmSync(join(this.dataDir, name), { recursive: true, force: true });
  }

  status(): ReturnType<NodeProcess['status']> {
    return this.#process.status();
  }

  logTail(lines: number): string {
    return this.#process.logTail(lines);
  }

  #writeControl(): void {
    const directory = dirname(this.#controlFile);
    if (!existsSync(directory)) mkdirSync(directory, { recursive: true });
    const next = join(directory, 'control.next');
    writeFileSync(next, JSON.stringify({ connect: this.#connect, disk: this.#disk }));
    renameSync(next, this.#controlFile);
  }
}
