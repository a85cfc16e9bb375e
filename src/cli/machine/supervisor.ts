/** `odradek start --nodes N` runs each node in a child process, and restarts those that exit. */

import { type ChildProcess, fork } from 'node:child_process';
import { setMaxListeners } from 'node:events';
import { readdir } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { createLogger, prettyStream } from '../../core/platform/logging/logger.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { packageRoot } from '../../core/platform/process/package.ts';
import { backoffMs, sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { type ConfigArguments, loadConfig } from '../node-config.ts';
import { onStopSignal } from '../stop-requests.ts';
import { type MachineNode, machineLayout } from './layout.ts';

const RESTART_MS_MIN = 1_000;
/** The longest pause before a restart. A node that has run for this long starts with the shortest again. */
const RESTART_MS_MAX = 30_000;
/** The exit statuses of a node that cannot start, as opposed to one that crashed or was killed. */
const START_FAILURES: readonly unknown[] = [1, 2];

/** Runs `count` nodes until SIGTERM or SIGINT. @throws Error if none can start, or one fails to shut down */
export async function supervise(count: number, sources: ConfigArguments): Promise<void> {
  const { config } = await loadConfig(sources);
  const layout = machineLayout(config, count, hostname());
  const stream = config.logPretty ? await prettyStream() : undefined;
  const logger = createLogger({ level: config.logLevel, ...(stream && { stream }) });
  await reportOmittedNodes(config.dataDir, layout, logger);

  const stopping = new AbortController();
  setMaxListeners(count + 1, stopping.signal);
  const nodes = layout.map((node) => new SupervisedNode(node, count, sources, logger));
  const onSignal = () => {
    if (stopping.signal.aborted) for (const node of nodes) node.kill();
    stopping.abort();
  };
  onStopSignal(onSignal);
  const noneCanStart = () => nodes.every((node) => node.cannotStart);
  for (const node of nodes) void node.keepRunning(stopping.signal, () => noneCanStart() && stopping.abort());
  await new Promise((resolve) => stopping.signal.addEventListener('abort', resolve));
  const neverStarted = noneCanStart();

  // A graceful shutdown requires the controller, which may be on this machine.
  const statuses: unknown[] = [];
  for (const voters of [false, true]) {
    const group = nodes.filter(({ isVoter }) => isVoter === voters);
    statuses.push(...(await Promise.all(group.map((node) => node.stop()))));
  }
  if (neverStarted) throw new Error('none of the nodes can start; the lines above give the reasons');
  if (statuses.some((status) => status !== 0))
    throw new Error('a node did not shut down gracefully; its logs will be recovered at the next start');
}

async function reportOmittedNodes(
  dataDir: string,
  layout: readonly MachineNode[],
  logger: Logger,
): Promise<void> {
  // The nodes report an unreadable directory themselves.
  const names = await readdir(dataDir).catch(() => []);
  const started = new Set(layout.map(({ nodeId }) => `node-${nodeId}`));
  const directories = names.filter((name) => /^node-\d+$/.test(name) && !started.has(name));
  if (directories.length > 0)
    logger.warn(
      { dataDir, directories },
      'The data directory holds nodes that are not started. Raise --nodes, or delete them if they were drained',
    );
}

class SupervisedNode {
  readonly isVoter: boolean;
  /** True from a failed start until the next attempt. */
  cannotStart = false;
  readonly #args: readonly string[];
  readonly #localNodes: number;
  readonly #logger: Logger;
  #child: ChildProcess | undefined;
  #exited: Promise<number | string | null> | undefined;

  constructor(
    { nodeId, isVoter, settings }: MachineNode,
    localNodes: number,
    { config, set }: ConfigArguments,
    logger: Logger,
  ) {
    const overrides = [...set, ...settings].flatMap((setting) => ['--set', setting]);
    this.isVoter = isVoter;
    this.#localNodes = localNodes;
    this.#args = ['start', ...(config === undefined ? [] : ['--config', config]), ...overrides];
    this.#logger = logger.child({ nodeId });
  }

  async keepRunning(signal: AbortSignal, onExit: () => void): Promise<void> {
    for (let failures = 1; !signal.aborted; failures++) {
      const startedMs = performance.now();
      this.cannotStart = false;
      this.#exited = this.#run();
      const status = await this.#exited;
      this.#child = undefined;
      this.cannotStart = START_FAILURES.includes(status);
      onExit();
      if (signal.aborted) return;
      if (performance.now() - startedMs > RESTART_MS_MAX) failures = 1;
      const delayMs = backoffMs(failures, RESTART_MS_MIN, RESTART_MS_MAX);
      this.#logger.warn({ status, delayMs }, 'A node exited and will be restarted');
      await sleep(nodeTimers, delayMs, signal);
    }
  }

  /** Shuts the node down gracefully, and returns its exit status. */
  async stop(): Promise<unknown> {
    if (!this.#child) return 0;
    // A service manager may have signalled the node too, and a second signal would end it immediately.
    if (this.#child.connected) this.#child.disconnect();
    return this.#exited;
  }

  kill(): void {
    this.#child?.kill('SIGKILL');
  }

  #run(): Promise<number | string | null> {
    const child = fork(join(packageRoot, 'bin/odradek'), this.#args, {
      // In its own process group, the node does not get the terminal's Ctrl-C, so voters can stop last.
      detached: true,
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      env: { ODRADEK_LOCAL_NODES: `${this.#localNodes}`, ...process.env, ODRADEK_SUPERVISED: '1' },
    });
    this.#child = child;
    this.#logger.info({ nodePid: child.pid }, 'Started a node');
    return new Promise((resolve) => {
      child.once('exit', (status, signal) => resolve(status ?? signal));
      child.on('error', ({ message }) => resolve(message));
    });
  }
}
