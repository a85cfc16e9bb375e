/** A temporary PostgreSQL server on a free local port, without a password. */
import { type ChildProcess, execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  appendFileSync,
  chownSync,
  existsSync,
  readdirSync,
  realpathSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { run } from '../compat/support.ts';
import { scratchDirectory } from '../scratch.ts';

/** Debian installs each version's programs in a directory that is not on the PATH. */
const debian = '/usr/lib/postgresql';
const directories = [
  ...(existsSync(debian) ? readdirSync(debian) : []).map((version) => join(debian, version, 'bin')),
  ...(process.env.PATH ?? '').split(':'),
];
// POSTGRES_BIN selects another version. If that is missing, the tests fail instead of using the default.
const installed = directories.find((directory) => existsSync(join(directory, 'initdb')));
const programs = process.env.POSTGRES_BIN ? realpathSync(process.env.POSTGRES_BIN) : installed;
const newest = 'node_modules/.cache/tools/postgres18/bin';

/** The programs of PostgreSQL 18, which `.ci/install` provides, as the target of an upgrade. */
export const upgradePrograms = existsSync(newest) ? realpathSync(newest) : undefined;

/** Whether PostgreSQL is installed. */
export const hasPostgres = programs !== undefined;

export class Postgres {
  readonly host = '127.0.0.1';
  readonly port: number;
  readonly user = 'postgres';
  readonly database = 'postgres';
  #dir: string;
  #programs: string | undefined;
  #server: ChildProcess;

  private constructor(dir: string, port: number, bin: string | undefined) {
    this.#programs = bin;
    this.#dir = dir;
    this.port = port;
    this.#server = this.#spawn();
  }

  #spawn(): ChildProcess {
    // The data is temporary, so fsync is disabled.
    const settings = [`listen_addresses=${this.host}`, 'unix_socket_directories=', 'fsync=off'];
    const args = ['-D', this.#dir, '-p', `${this.port}`, ...settings.flatMap((setting) => ['-c', setting])];
    return spawn(program('postgres', this.#programs), args, {
      ...ownerOfData(),
      cwd: this.#dir,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
  }

  /** Resolves once the server accepts connections. */
  static async start(): Promise<Postgres> {
    return Postgres.#launch(await initialized(programs), programs);
  }

  /** Starts the version that the system has installed, whatever `POSTGRES_BIN` says. */
  static async startInstalled(): Promise<Postgres> {
    return Postgres.#launch(await initialized(installed), installed);
  }

  static async #launch(dir: string, bin: string | undefined): Promise<Postgres> {
    const postgres = new Postgres(dir, (await freeBasePort(1)) + 1, bin);
    await postgres.#untilReady();
    return postgres;
  }

  get url(): string {
    return `postgresql://${this.user}@${this.host}:${this.port}/${this.database}`;
  }

  /** Runs statements, and returns the rows of their results: a line each, with `|` between columns. @throws Error if one fails */
  async sql(statements: string, url = this.url): Promise<string[]> {
    const args = ['-X', '-q', '-A', '-t', '-v', 'ON_ERROR_STOP=1', '-f', '-', url];
    const { status, stdout, stderr } = await run(program('psql'), args, statements);
    if (status !== 0) throw new Error(`${statements}: ${stderr}`);
    return stdout.split('\n').slice(0, -1);
  }

  /** Returns the SQL that recreates a database. */
  async dump(url: string): Promise<string> {
    return (await promisify(execFile)(program('pg_dump'), [url])).stdout;
  }

  /** Starts a streaming standby of this server, with a physical slot named `standby`. */
  async standby(): Promise<Postgres> {
    const dir = newDirectory();
    const args = ['-D', dir, '-d', this.url, '-R', '-C', '-S', 'standby', '-c', 'fast', '--no-sync'];
    await promisify(execFile)(program('pg_basebackup', this.#programs), args, { ...ownerOfData(), cwd: dir });
    return Postgres.#launch(dir, this.#programs);
  }

  /** Upgrades the server to PostgreSQL 18 with pg_upgrade. It keeps its port. */
  async upgrade(): Promise<void> {
    const [hasChecksums] = await this.sql('SHOW data_checksums');
    const dir = await initialized(upgradePrograms, hasChecksums === 'on' ? [] : ['--no-data-checksums']);
    await this.#end('SIGINT');
    const args = [
      '-b',
      `${this.#programs}`,
      '-d',
      this.#dir,
      '-D',
      dir,
      '-U',
      this.user,
      '--no-sync',
      '--link',
    ];
    const options = { ...ownerOfData(), cwd: dir };
    await promisify(execFile)(program('pg_upgrade', upgradePrograms), args, options);
    rmSync(this.#dir, { recursive: true });
    [this.#dir, this.#programs] = [dir, upgradePrograms];
    await this.restart();
  }

  /** Restarts the server after a crash, or with SIGINT after a fast shutdown. */
  async restart(signal: 'SIGQUIT' | 'SIGINT' = 'SIGQUIT', whileStopped?: () => void): Promise<void> {
    await this.#end(signal);
    whileStopped?.();
    this.#server = this.#spawn();
    await this.#untilReady();
  }

  /** Copies the data directory, as a disk snapshot does. Returns a function that puts the copy back. */
  async diskSnapshot(): Promise<() => Promise<void>> {
    const copy = `${this.#dir}.copy`;
    await this.restart('SIGINT', () => execFileSync('cp', ['-a', this.#dir, copy]));
    return () =>
      this.restart('SIGINT', () => {
        rmSync(this.#dir, { recursive: true });
        renameSync(copy, this.#dir);
      });
  }

  /** Stops the server without waiting for clients, and removes its data. */
  async stop(): Promise<void> {
    await this.#end();
    rmSync(this.#dir, { recursive: true, force: true });
  }

  async #end(signal: NodeJS.Signals = 'SIGQUIT'): Promise<void> {
    if (this.#server.exitCode !== null || this.#server.signalCode !== null) return;
    const ended = once(this.#server, 'close');
    this.#server.kill(signal);
    await ended;
  }

  async #untilReady(): Promise<void> {
    let log = '';
    const ready = new Promise<boolean>((resolve) => {
      this.#server.stderr?.on('data', (chunk) => {
        log += chunk;
        if (/ready to accept (read-only )?connections/.test(log)) resolve(true);
      });
      this.#server.on('close', () => resolve(false));
    });
    if (await ready) return;
    await this.stop();
    throw new Error(`PostgreSQL did not start: ${log}`);
  }
}

async function initialized(bin: string | undefined, options: readonly string[] = []): Promise<string> {
  const dir = newDirectory();
  const init = [
    '-D',
    dir,
    '-U',
    'postgres',
    '-A',
    'trust',
    '-E',
    'UTF8',
    '--locale=C',
    '--no-sync',
    ...options,
  ];
  await promisify(execFile)(program('initdb', bin), init, { ...ownerOfData(), cwd: dir });
  appendFileSync(join(dir, 'postgresql.conf'), 'wal_level = logical\n');
  return dir;
}

function newDirectory(): string {
  const dir = scratchDirectory('odradek-postgres-');
  const owner = ownerOfData();
  if (owner) chownSync(dir, owner.uid, owner.gid);
  return dir;
}

interface Owner {
  readonly uid: number;
  readonly gid: number;
}

let postgresUser: Owner | undefined;

/** PostgreSQL does not run as root, so under root this returns the user that its package created. */
function ownerOfData(): Owner | undefined {
  if (process.getuid?.() !== 0) return undefined;
  const id = (option: string) => Number(execFileSync('id', [option, 'postgres'], { encoding: 'utf8' }));
  postgresUser ??= { uid: id('-u'), gid: id('-g') };
  return postgresUser;
}

function program(name: string, bin = programs): string {
  if (bin === undefined) throw new Error('PostgreSQL is not installed');
  return join(bin, name);
}
