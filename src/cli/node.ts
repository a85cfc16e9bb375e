/** The program of a node: `odradek start` runs it, through `start-node.ts`. */
import { resolve } from 'node:path';
import { DiskError } from '../platform/ports.ts';
import { crashOnUncaught, endAtOnce, exitProcess } from '../platform/process/crash.ts';
import { inline } from '../platform/process/v8-flags.ts';
import type { NodeConfig } from '../server/config.ts';
import type { OdradekNode } from '../server/odradek-node.ts';
import { followInlining } from './inlining.ts';
import { type ConfigArguments, loadConfig } from './node-config.ts';
import { run } from './run.ts';

/** The exit status that a shell reports for a process ended by a signal: 128 plus the signal's number. */
const EXIT_SIGNALLED = { SIGINT: 130, SIGTERM: 143 } as const;
const OWN_ADDRESS = 'host has to be an address of this machine, or 0.0.0.0 for all of them';
/** Advice on the errors of a listener, by their code. */
const ADVICE: Readonly<Record<string, string>> = {
  EADDRNOTAVAIL: OWN_ADDRESS,
  ENOTFOUND: OWN_ADDRESS,
  EAI_AGAIN: OWN_ADDRESS,
  EACCES: 'choose a port above 1023; those below are for root',
};
/**
 * A stopping node has this long, beyond `controlledShutdownTimeoutMs`, to hand over the quorum, close its
 * connections, and sync and close its logs.
 */
const CLOSE_TIMEOUT_MS = 10_000;

/** Runs a node in this process until it is told to stop. `keepCompiled` saves the next one from compiling as much. */
export function main(args: ConfigArguments, keepCompiled: () => void): Promise<void> {
  return run('odradek', () => runNode(args, keepCompiled));
}

async function runNode(args: ConfigArguments, keepCompiled: () => void): Promise<void> {
  let node: OdradekNode | undefined;
  crashOnUncaught();
  // Signals are handled before anything that takes time, because without a handler a signal does not even end
  // process 1 of a container.
  const stopped = stopOnSignals(async () => {
    // Without a node there is nothing to hand over, and an interrupted recovery of the logs can be repeated.
    if (!node) return exitProcess(0);
    await stopInTime(node);
  });
  const [written, { createNode }, { serveRegistry }] = await Promise.all([
    loadConfig(args),
    import('../server/main.ts'),
    import('../registry/serve.ts'),
  ]);
  // The path of the data folder is made absolute, and log lines show it in full. Started from another place,
  // a relative path would name another folder, and so a blank node.
  const config = { ...written.config, dataDir: resolve(written.config.dataDir) };
  try {
    node = await createNode(config);
    const { joined } = await node.start();
    await serveRegistry(node);
    await Promise.race([joined.then(keepCompiled), stopped]);
    // Not before: the next process takes the compiled code only if that was kept under the flags that it starts with.
    followInlining(node.store, inline);
  } catch (error) {
    if (!wasStopped(error)) {
      // The timers and connections that are left of the node must not keep the process alive.
      process.stderr.write(`odradek: ${await explain(error, config)}\n`);
      await exitProcess(1);
    }
  }
  await stopped;
  await exitProcess(0);
}

/** Resolves once the first SIGTERM or SIGINT has stopped the node; a second one ends the process at once. */
function stopOnSignals(stop: () => Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    let stopping = false;
    const onSignal = (signal: keyof typeof EXIT_SIGNALLED) => {
      if (stopping) endAtOnce(EXIT_SIGNALLED[signal]);
      stopping = true;
      stop().then(resolve, reject);
    };
    process.on('SIGTERM', onSignal);
    process.on('SIGINT', onSignal);
  });
}

/** Stops the node, or ends the process if that takes too long. A supervisor would do so too, only later. */
async function stopInTime(node: OdradekNode): Promise<void> {
  const timeoutMs = node.config.limits.controlledShutdownTimeoutMs + CLOSE_TIMEOUT_MS;
  const limit = setTimeout(() => {
    process.stderr.write(
      `odradek: still stopping after ${timeoutMs} ms; the logs are recovered at the next start\n`,
    );
    void exitProcess(1);
  }, timeoutMs);
  await node.stop();
  clearTimeout(limit);
}

/** True if the node was told to stop before it knew its cluster, which is no failure. */
function wasStopped(error: unknown): boolean {
  return error instanceof Error && 'code' in error && error.code === 'STOPPED';
}

async function explain(error: unknown, config: NodeConfig): Promise<string> {
  const { dataDir } = config;
  if (!(error instanceof Error)) return String(error);
  if (error instanceof DiskError && error.code !== 'EBUSY')
    return `the data folder ${dataDir} cannot be used: ${error.message}; mend that, or set dataDir to another`;
  if ('code' in error && error.code === 'EADDRINUSE' && 'port' in error) {
    const { listenerConfigs } = await import('../server/listener-config.ts');
    const key = listenerConfigs(config).find(({ port }) => port === error.port)?.portKey;
    return `port ${error.port} is in use by another process; stop that one, or choose another with --set ${key}=N`;
  }
  const advice = 'code' in error ? ADVICE[String(error.code)] : undefined;
  return advice ? `${error.message}; ${advice}` : error.message;
}
