import { KafkaError } from '../../src/client/index.ts';
import { NodeDirectory } from '../../src/core/client/cluster/node-directory.ts';
import { RpcLink } from '../../src/core/client/cluster/rpc-link.ts';
import type { Api } from '../../src/core/protocol/api.ts';
import { ERROR_CODE, errorFor } from '../../src/core/protocol/errors/errors.ts';
import type { ClientMachine } from './client-machine.ts';

const CONNECT_TIMEOUT_MS = 1000;
const REQUEST_TIMEOUT_MS = 3000;
const RESPONSE_BYTES_MAX = 1_000_000;

/**
 * Sends requests to specific nodes without retries. The regular client retries, which could apply an
 * operation twice and invalidate the linearizability check.
 */
export class SingleRequests {
  readonly #client: ClientMachine;
  readonly #links = new Map<string, RpcLink>();

  constructor(client: ClientMachine) {
    this.#client = client;
  }

  send<Request, Response>(
    url: string,
    api: Api<Request, Response>,
    request: Request,
    timeoutMs = REQUEST_TIMEOUT_MS,
  ): Promise<Response> {
    return this.#link(url).send(api, request, { timeoutMs });
  }

  #link(url: string): RpcLink {
    const known = this.#links.get(url);
    if (known) return known;
    const { network, clock, timers, random, logger } = this.#client.machine.platform;
    const link = new RpcLink({
      nodes: new NodeDirectory([url], { clock, random, warnings: logger }),
      dialer: network,
      clock,
      timers,
      url,
      clientId: this.#client.machine.name,
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      responseBytesMax: RESPONSE_BYTES_MAX,
      login: this.#client.login(),
      onDisconnected: () => {},
    });
    this.#links.set(url, link);
    return link;
  }
}

/** Returns the error in a response, if there is one. */
export function errorIn(response: { readonly errorCode: number } | undefined): KafkaError | undefined {
  if (!response) return new KafkaError('UNKNOWN_SERVER_ERROR', 'the response lacks the requested entry');
  return response.errorCode === ERROR_CODE.NONE ? undefined : errorFor(response.errorCode);
}

/** Returns a `KafkaError`, and rethrows anything else. */
export function kafkaErrorOf(error: unknown): KafkaError {
  if (error instanceof KafkaError) return error;
  throw error;
}
