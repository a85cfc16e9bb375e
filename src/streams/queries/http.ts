/** Queries between instances over HTTP, authenticated with a shared secret. */

import { withLimits } from '../../core/client/limits.ts';
import { PeerHttp, PeerRejection } from '../../core/transport/http/peer-http.ts';
import { StreamsError } from '../runtime/failures.ts';
import { checkOption } from '../runtime/options.ts';
import type { QueryTransport } from './transport.ts';

const SECRET_LENGTH_MIN = 16;

/** The options of `httpQueries()`. */
export interface HttpQueriesOptions {
  /** The address of this machine on which the instance listens, and which other instances connect to. */
  readonly host: string;
  /** The TCP port. By default, any free port. */
  readonly port?: number;
  /** A secret of at least 16 characters that all instances share. It grants read access to every store. */
  readonly secret: string;
  /** The maximum size of a request or response, in bytes. Default 16 MiB. */
  readonly messageBytesMax?: number;
}

/** Lets instances query each other's stores, for the option `queries`. The traffic is not encrypted. */
export function httpQueries(options: HttpQueriesOptions): QueryTransport {
  const { host, secret } = options ?? {};
  checkOption(
    typeof host === 'string' && !['', '0.0.0.0', '::'].includes(host),
    'httpQueries needs a host that other instances can connect to',
  );
  checkOption(
    typeof secret === 'string' && secret.length >= SECRET_LENGTH_MIN,
    `httpQueries needs a secret of at least ${SECRET_LENGTH_MIN} characters`,
  );
  const { port, messageBytesMax } = withLimits(
    'httpQueries',
    { port: 0, messageBytesMax: 16_777_216 },
    options,
    { port: { min: 0, max: 65_535 } },
  );
  return {
    async listen(handler) {
      const peer = new PeerHttp(secret, messageBytesMax, handler);
      return {
        endpoint: { host, port: await peer.listen(host, port) },
        send: (to, request, signal) =>
          peer.send(to, request, signal).catch((error: unknown) => {
            if (!(error instanceof PeerRejection)) throw error;
            throw new StreamsError(
              'INVALID_QUERY',
              `the query to ${to.host}:${to.port} failed: ${error.message}`,
            );
          }),
        close: () => peer.close(),
      };
    },
  };
}
