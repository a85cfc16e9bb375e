import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { scramCredential } from '../../../src/core/protocol/access/scram.ts';
import type { Api } from '../../../src/core/protocol/api.ts';
import {
  CreateConsoleSession,
  EndConsoleSession,
  sessionPassword,
} from '../../../src/core/protocol/messages/console-sessions.ts';
import { DescribeFreezes } from '../../../src/core/protocol/messages/freeze.ts';
import { type Login, ScramClient } from '../../../src/core/security/scram-client.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { saslAuthenticator } from '../../../src/core/transport/rpc/sasl-client.ts';
import { CLIENT } from '../../cluster/logins.ts';
import { ActionLoop } from '../action-loop.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { Workload, WorkloadContext, WorkloadKind } from '../workload.ts';

const TIMEOUT_MS = 3000;

/** Gets a console session from one node, uses it at once on all, and logs out. No node may take it for a wrong password. */
export const consoleUser: WorkloadKind = {
  name: 'consoleUser',
  pausesMs: [1500],
  start: (context) => new ConsoleUser(context),
};

class ConsoleUser implements Workload {
  readonly #context: WorkloadContext;
  readonly #machine: ClientMachine;
  readonly #loop: ActionLoop;

  constructor(context: WorkloadContext) {
    this.#context = context;
    this.#machine = context.machine('console');
    this.#loop = new ActionLoop(context, this.#machine, () => this.#logInAndOut());
  }

  async #logInAndOut(): Promise<void> {
    const created = await this.#call(CLIENT, CreateConsoleSession).catch(() => undefined);
    if (!created) return;
    const { username, seed, salt, iterations } = created;
    const { serverKey } = scramCredential(nodeDigests, 'sha256', CLIENT.password, salt, iterations);
    const password = sessionPassword(nodeDigests, seed, serverKey);
    const { cluster, recorder } = this.#context;
    const check = (error: Error) => {
      if (error.message.includes('invalid username or password'))
        recorder.unexpected.push(new Error('a valid console session was rejected'));
    };
    await Promise.all(
      cluster.bootstrap.map((url) => this.#call({ username, password }, DescribeFreezes, url).catch(check)),
    );
    await this.#call({ username, password }, EndConsoleSession).catch(check);
  }

  #call<Response>(
    login: Login,
    api: Api<object, Response>,
    url = this.#context.random.pick(this.#context.cluster.bootstrap),
  ): Promise<Response> {
    const { network: dialer, clock, timers, random } = this.#machine.machine.platform;
    const scram = new ScramClient(login, nodeDigests, random);
    const client = new RpcClient({
      dialer,
      clock,
      timers,
      url,
      requestTimeoutMs: TIMEOUT_MS,
      clientId: 'console',
      login: saslAuthenticator({ mechanism: 'SCRAM-SHA-256', messages: () => scram.messages() }),
    });
    return client.call(api, {}).finally(() => client.close());
  }

  stop(): void {
    this.#loop.stop();
  }

  waitingFor(): string[] {
    return [];
  }
}
