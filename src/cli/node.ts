/** The main program of a node. `odradek start` loads it through `start-node.ts`. */

import { resolve } from 'node:path';
import { EDITION } from '../core/platform/editions.ts';
import { DiskError } from '../core/platform/ports.ts';
import { crashOnUncaught, exitImmediately, exitProcess } from '../core/platform/process/crash.ts';
import { limitYoungGeneration } from '../core/platform/process/v8-flags.ts';
import { sleep } from '../core/platform/time/retry.ts';
import type { NodeConfig } from '../core/server/config/config.ts';
import type { OdradekNode } from '../node/odradek-node.ts';
import { type ConfigArguments, loadConfig } from './node-config.ts';
import { EDITION_ENV } from './options.ts';
import { run } from './run.ts';
import { onStopSignal, onSupervisorRequest } from './stop-requests.ts';

/** The exit status that a shell reports for a process ended by a signal: 128 plus the signal's number. */
const EXIT_SIGNALLED = { SIGINT: 130, SIGTERM: 143 } as const;
const OWN_ADDRESS = 'host must be an address of this machine, or 0.0.0.0 for all interfaces';
/** Advice for listener errors, by error code. */
const ADVICE: Readonly<Record<string, string>> = {
  EADDRNOTAVAIL: OWN_ADDRESS,
  ENOTFOUND: OWN_ADDRESS,
  EAI_AGAIN: OWN_ADDRESS,
  EACCES: 'choose a port above 1023; lower ports require root',
};
/**
 * The time allowed after `controlledShutdownTimeoutMs` for transferring quorum leadership, closing
 * connections, and syncing and closing the logs.
 */
const CLOSE_TIMEOUT_MS = 10_000;
const READY_POLL_MS = 5;

/** The ports on which a running node can be reached. */
export interface NodePorts {
  readonly main: number;
  readonly kafka: number | undefined;
  readonly registry: number | undefined;
}

export interface NodeArguments extends ConfigArguments, Pick<NodeConfig, 'isDevelopment'> {
  /** Runs at the start of a graceful shutdown, while the node still serves requests. */
  readonly beforeStop?: () => Promise<void> | undefined;
}

/** Runs a node until SIGTERM or SIGINT. Calls `onReady` once the node has joined its cluster. */
export function main(args: NodeArguments, onReady: (ports: NodePorts) => void): Promise<void> {
  return run('odradek', () => runNode(args, onReady));
}

async function runNode(args: NodeArguments, onReady: (ports: NodePorts) => void): Promise<void> {
  let node: OdradekNode | undefined;
  crashOnUncaught();
  // Install the signal handlers before any slow work: PID 1 in a container ignores signals that have no
  // handler.
  const stopped = stopOnSignals(async () => {
    // Exiting before the node exists is safe: it leads no partitions yet, and log recovery can be repeated.
    if (!node) return exitProcess(0);
    await args.beforeStop?.();
    await stopInTime(node);
  });
  const [written, { createNode }, { serveRegistry }] = await Promise.all([
    loadConfig(args),
    import('../node/main.ts'),
    import('../schemas/registry/serve.ts'),
  ]);
  // Make the data directory absolute, so that log lines show which directory is in use. This reveals the
  // mistake if a relative path is used from the wrong working directory and the node starts without its data.
  const config = {
    ...written.config,
    dataDir: resolve(written.config.dataDir),
    placeholders: written.placeholders,
    ...(args.isDevelopment && { isDevelopment: true }),
  };
  try {
    node = await createNode(config, written.origins.keys());
    for (const warning of written.warnings)
      node.platform.logger.warn({ warning }, 'The config has a placeholder');
    if (config.edition === undefined && !args.isDevelopment)
      node.platform.logger.info(
        {
          advice: `read docs/reference/editions.md, and set ${EDITION_ENV}=${EDITION} or edition: ${EDITION} on every node`,
        },
        'This node has no edition, and keeps the original defaults',
      );
    const { joined } = await node.start();
    const ports = { main: node.port, kafka: node.kafkaPort, registry: await serveRegistry(node) };
    const ready = args.isDevelopment ? untilServing(node, joined) : joined;
    // `onReady` stores the code cache, which is valid only under the V8 flags of the start.
    await Promise.race([ready.then(() => onReady(ports)).then(limitYoungGeneration), stopped]);
  } catch (error) {
    if (!wasStopped(error)) {
      // Exit explicitly, because the node's remaining timers and connections would keep the process alive.
      process.stderr.write(`odradek: ${await explain(error, config)}\n`);
      await exitProcess(1);
    }
  }
  await stopped;
  await exitProcess(0);
}

/** A node that has joined the quorum must still register, and applications start as soon as `odradek dev` is ready. */
async function untilServing(node: OdradekNode, joined: Promise<void>): Promise<void> {
  await joined;
  while (node.waitingFor !== undefined) await sleep(node.platform.timers, READY_POLL_MS);
}

/** Resolves once the first SIGTERM or SIGINT has stopped the node. A second signal exits immediately. */
function stopOnSignals(stop: () => Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    let isStopping = false;
    let wasSignalled = false;
    const stopOnce = () => {
      if (!isStopping) stop().then(resolve, reject);
      isStopping = true;
    };
    const onSignal = (signal: keyof typeof EXIT_SIGNALLED) => {
      if (wasSignalled) exitImmediately(EXIT_SIGNALLED[signal]);
      wasSignalled = true;
      stopOnce();
    };
    onSupervisorRequest(stopOnce);
    onStopSignal(onSignal);
  });
}

/** Stops the node gracefully, and exits with status 1 if the shutdown times out. */
async function stopInTime(node: OdradekNode): Promise<void> {
  const timeoutMs = node.config.limits.controlledShutdownTimeoutMs + CLOSE_TIMEOUT_MS;
  const limit = setTimeout(() => {
    process.stderr.write(
      `odradek: still stopping after ${timeoutMs} ms; the logs will be recovered at the next start\n`,
    );
    void exitProcess(1);
  }, timeoutMs);
  await node.stop();
  clearTimeout(limit);
}

/** True if the node was stopped before it joined the cluster, which is not a failure. */
function wasStopped(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'STOPPED';
}

async function explain(error: unknown, config: NodeConfig): Promise<string> {
  const { dataDir } = config;
  if (!(error instanceof Error)) return String(error);
  if (error instanceof DiskError && error.code !== 'EBUSY')
    return `the data directory ${dataDir} cannot be used: ${error.message}; fix this error, or set dataDir to another directory`;
  if ('code' in error && error.code === 'EADDRINUSE' && 'port' in error) {
    const { listenerConfigs } = await import('../core/server/config/listener-config.ts');
    const key = listenerConfigs(config).find(({ port }) => port === error.port)?.portKey;
    return `port ${error.port} is in use by another process; stop that process, or choose another port with --set ${key}=N`;
  }
  const advice = 'code' in error ? ADVICE[String(error.code)] : undefined;
  return advice ? `${error.message}; ${advice}` : error.message;
}
