import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { condaProgram } from '../compat/client-packages.ts';
import { Servers } from './servers.ts';

export const VALKEY_VERSION = '9.1.0';

/** A temporary Valkey primary that syncs every write, with optional replicas. Replication is asynchronous. */
export class Valkey extends Servers {
  /** The primary's port on 127.0.0.1. */
  readonly port: number;

  private constructor(port: number) {
    super();
    this.port = port;
  }

  /**
   * Starts a primary and `nodes - 1` replicas, and waits until the replicas are in sync.
   * @throws Error if Valkey cannot be installed or started
   */
  static async start(nodes = 1): Promise<Valkey> {
    const program = condaProgram('valkey-server', VALKEY_VERSION, 'valkey-server');
    if (program === undefined) throw new Error('Valkey could not be installed; this requires micromamba');
    const valkey = new Valkey((await freeBasePort(nodes)) + 1);
    for (let index = 0; index < nodes; index++) {
      const dir = join(valkey.dir, `${index}`);
      mkdirSync(dir);
      const listener = ['--bind', '127.0.0.1', '--port', `${valkey.port + index}`];
      const storage = ['--dir', dir, '--save', '', '--appendonly', 'yes', '--appendfsync', 'always'];
      const role =
        index === 0 ? ['--repl-diskless-sync-delay', '0'] : ['--replicaof', '127.0.0.1', `${valkey.port}`];
      valkey.spawn(program, [...listener, ...storage, ...role]);
    }
    // The log lines of a primary are marked with M.
    await valkey.untilLogged(/:M .*Ready to accept connections|REPLICA sync: Finished with success/);
    return valkey;
  }

  async restart(): Promise<void> {
    await this.respawn();
    await this.untilLogged(/Ready to accept connections/);
  }
}
