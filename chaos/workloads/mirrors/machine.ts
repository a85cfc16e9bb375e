/** A machine on which mirror processes and the operator's mirror commands run. */

import { type MirrorOptions, runMirror } from '../../../src/mirrors/runner/mirror.ts';
import { RemoteCluster } from '../../../src/mirrors/runner/remote-cluster.ts';
import type { SimCluster } from '../../cluster/sim-cluster.ts';
import type { ClientMachine } from '../client-machine.ts';

const ALL = { include: ['*'], exclude: [] };

export class MirrorMachine {
  readonly host: ClientMachine;
  readonly #source: SimCluster;
  readonly #target: SimCluster;

  constructor(host: ClientMachine, source: SimCluster, target: SimCluster) {
    this.host = host;
    this.#source = source;
    this.#target = target;
  }

  /** Returns the options that all commands share, with new connections. */
  connect(): { source: RemoteCluster; target: RemoteCluster; name: string } {
    const runtimeFor = ({ hasLogins }: SimCluster) =>
      this.host.client(hasLogins ? undefined : null, 'odradek-mirror').internalCluster().runtime;
    const runtime = runtimeFor(this.#source);
    const isAlike = this.#source.hasLogins === this.#target.hasLogins;
    return {
      source: new RemoteCluster(this.#source.bootstrap, runtime),
      target: new RemoteCluster(this.#target.bootstrap, isAlike ? runtime : runtimeFor(this.#target)),
      name: 'default',
    };
  }

  /** Runs a mirror of everything, after restarting the machine if it has crashed. */
  run(options: Partial<MirrorOptions> = {}): Promise<void> {
    const { machine } = this.host;
    if (!machine.running) machine.restart();
    return runMirror({
      ...this.connect(),
      holder: this.host.processName,
      topics: ALL,
      groups: ALL,
      logger: machine.platform.logger,
      signal: new AbortController().signal,
      ...options,
    });
  }
}
