/**
 * Builds and runs the Dockerfile without a Docker engine or a registry: buildah runs its steps in a chroot, over a
 * base that is assembled like the official Node.js image. This requires root.
 */

import { execFile, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { installed, installerEnv, requiredCondaProgram } from '../compat/client-packages.ts';
import { readConfigFile, root } from './support.ts';

const run = promisify(execFile);
/** By default, buildah tries to raise these limits above the machine's. The image needs far less. */
const CHROOT = ['--isolation', 'chroot', '--ulimit', 'nofile=4096:4096', '--ulimit', 'nproc=4096:4096'];
const OVERLAYFS_MAGIC = 0x794c7630;
/** Overlays cannot be nested, so inside a container every layer is a full copy, which is slower. */
const DRIVER =
  statfsSync(tmpdir()).type === OVERLAYFS_MAGIC
    ? ['--storage-driver', 'vfs']
    : ['--storage-driver', 'overlay', '--storage-opt', 'overlay.skip_mount_home=true'];

interface ImageConfig {
  readonly Entrypoint: string[];
  readonly Cmd: string[];
  readonly Healthcheck: { readonly Test: string[] };
}

export type Variables = Readonly<Record<string, string | number>>;

export interface Started {
  /** The id of the image's program. A chroot shares the process ids of its host. */
  readonly pid: number;
  readonly exited: Promise<unknown[]>;
}

/** Returns a directory with Debian and Node.js in the versions that the Dockerfile names. */
function baseDirectory(): string | undefined {
  const [, major, suite] =
    /^ARG NODE_IMAGE=node:(\d+)-(\w+)-slim$/m.exec(readConfigFile('docker/Dockerfile')) ?? [];
  const node = requiredCondaProgram('nodejs', major, 'node');
  return installed(`node-${major}-${suite}-base`, (into) =>
    [
      ['debootstrap', '--variant=minbase', suite, into],
      ['rm', '--recursive', ...['var/cache/apt', 'var/lib/apt/lists'].map((path) => join(into, path))],
      [
        'cp',
        '--archive',
        ...['bin', 'lib'].map((name) => join(dirname(node), '..', name)),
        join(into, 'usr/local'),
      ],
      ['chroot', into, 'useradd', '--uid', '1000', '--user-group', '--create-home', 'node'],
    ].every(
      ([program, ...args]) =>
        spawnSync(program, args, { stdio: ['ignore', 'ignore', 'inherit'] }).status === 0,
    ),
  );
}

/** One container of the image. It shares the host's network. */
export class Container {
  readonly #dir = mkdtempSync(join(tmpdir(), 'odradek-image-'));
  readonly #buildah = requiredCondaProgram('buildah', '1.43', 'buildah');
  /** buildah does not start without this helper, although a chroot has no network to set up. */
  readonly #netavark = requiredCondaProgram('netavark', '1.17', '../lib/podman/netavark');
  readonly #env = { ...process.env, CONTAINERS_HELPER_BINARY_DIR: dirname(this.#netavark) };
  readonly #storage = [
    ...['--root', join(this.#dir, 'storage'), '--runroot', join(this.#dir, 'run')],
    ...DRIVER,
  ];
  #config!: ImageConfig;

  async build(): Promise<void> {
    const base = baseDirectory();
    if (base === undefined) throw new Error('the base image requires debootstrap');
    const policy = join(this.#dir, 'policy.json');
    // Only local images can be used, so nothing is ever pulled.
    const local = { 'containers-storage': { '': [{ type: 'insecureAcceptAnything' }] } };
    writeFileSync(policy, JSON.stringify({ default: [{ type: 'reject' }], transports: local }));
    const onlyLocal = ['--signature-policy', policy];

    await this.#call('from', ...onlyLocal, '--name', 'base', 'scratch');
    await this.#call('add', '--quiet', 'base', base, '/');
    // npm in the image reaches the registry as npm on this machine does.
    const { stdout: registry } = await run('npm', ['config', 'get', 'registry']);
    const variables = ['PATH=/usr/local/bin:/usr/bin:/bin', `npm_config_registry=${registry.trim()}`];
    if (installerEnv.NODE_EXTRA_CA_CERTS) {
      await this.#call(
        'add',
        '--chmod',
        '644',
        'base',
        installerEnv.NODE_EXTRA_CA_CERTS,
        '/etc/extra-ca.pem',
      );
      variables.push('NODE_EXTRA_CA_CERTS=/etc/extra-ca.pem');
    }
    await this.#call('config', ...variables.flatMap((each) => ['--env', each]), 'base');
    await this.#call('commit', ...onlyLocal, '--rm', 'base', 'localhost/node');

    // Only Docker's image format has a health check.
    await this.#call(
      ...['build', ...onlyLocal, ...CHROOT, '--format', 'docker', '--pull=never'],
      ...['--build-arg', 'NODE_IMAGE=localhost/node'],
      ...['--file', join(root, 'config/docker/Dockerfile'), '--tag', 'localhost/odradek', root],
    );
    await this.#call(
      'from',
      ...onlyLocal,
      ...CHROOT,
      '--pull=never',
      '--name',
      'odradek',
      'localhost/odradek',
    );
    this.#config = JSON.parse(
      await this.#call('inspect', '--type', 'image', 'localhost/odradek'),
    ).Docker.config;
  }

  async remove(): Promise<void> {
    await this.#call('rm', '--all');
    rmSync(this.#dir, { recursive: true, force: true });
  }

  /** Like `docker exec`. Returns the output, and rejects if the command fails. */
  exec(command: readonly string[], variables: Variables = {}): Promise<string> {
    return this.#call(...runArgs(command, variables));
  }

  /** Runs the image's HEALTHCHECK. */
  isHealthy(variables: Variables): Promise<boolean> {
    return this.exec(this.#config.Healthcheck.Test.slice(1), variables).then(
      () => true,
      () => false,
    );
  }

  /** Like `docker run`: starts the entry point with `args`, or with the image's default, until the test ends. */
  async start(variables: Variables, args: readonly string[] = this.#config.Cmd): Promise<Started> {
    const command = ['sh', '-c', 'echo $$; exec "$@" >/dev/null', 'sh', ...this.#config.Entrypoint, ...args];
    const child = spawn(this.#buildah, [...this.#storage, ...runArgs(command, variables)], {
      env: this.#env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const exited = once(child, 'exit');
    const [line] = await Promise.race([once(child.stdout, 'data'), exited]);
    if (!Buffer.isBuffer(line)) throw new Error(`buildah exited with status ${line}`);
    const pid = Number(line);
    onTestFinished(async () => {
      if (child.exitCode === null && child.signalCode === null) process.kill(pid, 'SIGKILL');
      await exited;
    });
    return { pid, exited };
  }

  async #call(...args: string[]): Promise<string> {
    return (await run(this.#buildah, [...this.#storage, ...args], { env: this.#env })).stdout;
  }
}

const runArgs = (command: readonly string[], variables: Variables): string[] => [
  ...['run', '--isolation', 'chroot'],
  ...Object.entries(variables).flatMap(([name, value]) => ['--env', `${name}=${value}`]),
  ...['odradek', '--', ...command],
];
