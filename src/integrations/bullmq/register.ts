/**
 * `node --import odradek/bullmq/register` makes Odradek the default backend of every copy of BullMQ in a process and in
 * its sandboxes. The settings are the environment variables of the CLI.
 * @packageDocumentation
 */

import type { BackendFactory, SandboxedOptions } from 'bullmq';
import { CLIENT_VARIABLES, clientOptionsOf } from '../../core/client/environment.ts';
import { environment } from '../../core/platform/process/environment.ts';
import { preloadFiles, withNodeFlags } from '../../core/platform/process/loaded-packages.ts';
import { processSwitch, warnOfRedis, watchCopies, wrapMethod } from './copies.ts';
import { odradekBackend } from './factory.ts';

let backend: BackendFactory | undefined;

/** It reads the settings on first use, because a program may load them from a file, as dotenv does. */
const factory: BackendFactory = (...args) => {
  backend ??= odradekBackend(clientOptionsOf(environment()));
  return backend(...args);
};

/** A worker can replace the flags and the environment that its sandboxes would inherit. */
function inheriting(
  flags: readonly string[],
  options: { execArgv?: string[] | undefined; env?: unknown } | undefined,
): object {
  const { execArgv, env } = options ?? {};
  const settings = Object.entries(environment()).filter(([name]) => CLIENT_VARIABLES.includes(name));
  return {
    ...options,
    ...(execArgv && { execArgv: [...execArgv, ...flags] }),
    ...(typeof env === 'object' && env && { env: { ...Object.fromEntries(settings), ...env } }),
  };
}

function startSandbox(child: { opts: SandboxedOptions }, start: () => unknown): unknown {
  const files = preloadFiles('dist/cjs/bullmq/register.cjs');
  const flags = files.map((file) => `--require=${file}`);
  const { opts } = child;
  // Bun's threads ignore flags, and have this option instead.
  const { preload = [] }: { preload?: string | string[] } = Object(opts.workerThreadsOptions);
  const threadOptions = { ...opts.workerThreadsOptions, preload: [files, preload].flat() };
  child.opts = {
    ...opts,
    workerForkOptions: inheriting(flags, opts.workerForkOptions),
    workerThreadsOptions: inheriting(flags, threadOptions),
  };
  // A program that imports this module has no flag that a sandbox could inherit.
  return withNodeFlags(flags, start);
}

if (!processSwitch.isRegistered) {
  processSwitch.isRegistered = true;
  warnOfRedis(factory);
  watchCopies(({ exports }) => {
    exports.setDefaultBackendFactory?.(factory);
    wrapMethod(exports.Child?.prototype, 'init', startSandbox);
  });
}
