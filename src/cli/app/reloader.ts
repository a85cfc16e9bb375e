/**
 * Runs an application for `odradek dev FILE`, and restarts it when a file changes. Each version has a process of its
 * own, because Node.js cannot unload a module, and because a crash or an endless loop must not affect the node.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type * as Esbuild from 'esbuild';
import { packageRoot } from '../../core/platform/process/package.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { BOOTSTRAP_ENV } from '../options.ts';
import { note, say, sayJson } from '../output.ts';
import { watchImports } from './import-watcher.ts';
import { pathOf, requiredTsx } from './load.ts';

/** A version that has not stopped after this time is killed. */
export const STOP_TIMEOUT_MS = 5_000;

/** A message from `develop.ts`. The application and its libraries can send others on the same channel. */
export type DevReport =
  { readonly odradek: 'reset' } | { readonly odradek: 'running'; readonly name: string };

/** Keeps at most one version of an application running. */
export class Reloader {
  readonly #file: string;
  readonly #path: string;
  readonly #esbuild: typeof Esbuild;
  readonly #asJson: boolean;
  /** The flags of the next version. `--reset` stays until a version has performed it. */
  readonly #flags = new Set<'--reset' | '--allow-remote'>();
  #isRestarting = false;
  #isClosed = false;
  #version: { readonly child: ChildProcess; readonly exited: Promise<unknown> } | undefined;

  /** @throws LoadError if the file or tsx is missing */
  constructor(file: string, options: Readonly<Record<'json' | 'reset' | 'allowRemote', boolean>>) {
    this.#file = file;
    this.#path = pathOf(file);
    this.#esbuild = createRequire(requiredTsx(this.#path))('esbuild');
    this.#asJson = options.json;
    if (options.reset) this.#flags.add('--reset');
    if (options.allowRemote) this.#flags.add('--allow-remote');
  }

  /** Starts the first version, and watches its files until this process exits. */
  async start(bootstrap: string): Promise<void> {
    process.on('exit', () => this.#version?.child.kill('SIGKILL'));
    await watchImports(this.#esbuild, this.#path, () => void this.#restart(bootstrap));
  }

  /** Stops the application, which requires the node to finish its work. */
  close(): Promise<void> {
    this.#isClosed = true;
    return this.#stop();
  }

  async #restart(bootstrap: string): Promise<void> {
    // A version that has yet to start reads this change too.
    if (this.#isRestarting || this.#isClosed) return;
    this.#isRestarting = true;
    if (this.#version) this.#report('reloading', `Reloading ${this.#file}.`);
    await this.#stop();
    this.#isRestarting = false;
    if (!this.#isClosed) this.#spawn(bootstrap);
  }

  #spawn(bootstrap: string): void {
    const args = ['--develop', this.#path, ...this.#flags];
    const child = fork(join(packageRoot, 'bin/odradek'), args, {
      env: { ...process.env, [BOOTSTRAP_ENV]: bootstrap },
      // The application's own output must not mix with JSON.
      stdio: ['ignore', this.#asJson ? process.stderr.fd : 'inherit', 'inherit', 'ipc'],
    });
    this.#version = { child, exited: new Promise((done) => child.on('exit', done).on('error', done)) };
    child.on('error', (error) => note(`cannot run ${this.#file}: ${error.message}`));
    child.on('message', (report: DevReport | null) => {
      if (report?.odradek === 'reset') this.#flags.delete('--reset');
      if (report?.odradek === 'running') this.#report('running', `${report.name} is running.`);
    });
    child.on('exit', () => {
      if (!this.#isRestarting && !this.#isClosed)
        this.#report('failed', 'The application has stopped. It starts again when you change a file.');
    });
  }

  async #stop(): Promise<void> {
    if (!this.#version) return;
    const { child, exited } = this.#version;
    // On Windows, any signal would terminate the process immediately.
    if (child.connected) child.disconnect();
    const limit = setTimeout(() => child.kill('SIGKILL'), STOP_TIMEOUT_MS);
    await exited;
    clearTimeout(limit);
  }

  #report(state: 'reloading' | 'running' | 'failed', text: string): void {
    if (this.#asJson) sayJson({ file: this.#file, state });
    else say(printable(text));
  }
}
