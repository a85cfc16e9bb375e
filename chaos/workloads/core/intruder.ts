import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { DescribeUserScramCredentials } from '../../../src/core/protocol/messages/describe-user-scram-credentials.ts';
import { ScramClient } from '../../../src/core/security/scram-client.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { type ClientAuthenticator, saslAuthenticator } from '../../../src/core/transport/rpc/sasl-client.ts';
import { CLIENT } from '../../cluster/logins.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

const TIMEOUT_MS = 2000;

/** A node served a request from an unauthenticated client. */
export class Intrusion extends Error {
  override readonly name = 'Intrusion';
}

const TRICKS = ['wrong password', 'unknown user', 'no login', 'name of a node'] as const;

/** Sends requests without valid credentials. They must be rejected under every fault. */
export const intruder: WorkloadKind = {
  name: 'intruder',
  pausesMs: [1500],
  start: (context) => new Intruder(context),
};

class Intruder implements Workload {
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #loop: ActionLoop;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#machine = context.machine('intruder');
    this.#loop = new ActionLoop(context, this.#machine, () => this.#intrude());
  }

  async #intrude(): Promise<void> {
    const { random, cluster, recorder } = this.#context;
    const trick = random.pick(TRICKS);
    const { network: dialer, clock, timers } = this.#machine.machine.platform;
    const client = new RpcClient({
      dialer,
      clock,
      timers,
      url: random.pick(cluster.bootstrap),
      requestTimeoutMs: TIMEOUT_MS,
      clientId: trick === 'name of a node' ? 'node-2' : 'intruder',
      login: trick === 'wrong password' || trick === 'unknown user' ? this.#failedLogin(trick) : undefined,
    });
    const isServed = await client.call(DescribeUserScramCredentials, { users: null }).then(
      ({ errorCode }) => errorCode === 0,
      () => false,
    );
    client.close();
    if (isServed) recorder.unexpected.push(new Intrusion(`an unauthenticated client was served: ${trick}`));
  }

  /** Authenticates with bad credentials and ignores the failure. */
  #failedLogin(trick: 'wrong password' | 'unknown user'): ClientAuthenticator {
    const username = trick === 'unknown user' ? 'somebody' : CLIENT.username;
    const scram = new ScramClient(
      { username, password: 'a guess' },
      nodeDigests,
      this.#machine.machine.platform.random,
    );
    const login = saslAuthenticator({ mechanism: 'SCRAM-SHA-256', messages: () => scram.messages() });
    return (ask, serves) => login(ask, serves).catch(() => 0);
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return [];
  }
}
