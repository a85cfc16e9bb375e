/** Connects to a source that speaks Kafka's protocol. */

import type { ClientRuntime } from '../../core/client/cluster/rpc.ts';
import { nodeDigests } from '../../core/platform/crypto/digests.ts';
import { type Login, ScramClient } from '../../core/security/scram-client.ts';
import { BEARER, bearerMessage, SEPARATOR } from '../../core/security/token-client.ts';
import { KafkaClient } from '../../core/transport/kafka/kafka-client.ts';
import { type ClientAuthenticator, saslAuthenticator } from '../../core/transport/rpc/sasl-client.ts';
import type { Pem } from '../../core/transport/tcp/tls.ts';
import { RemoteCluster } from './remote-cluster.ts';

/** Kafka 3.1 has them all: topic ids, the check for divergence, and the lookup of many groups at once. */
const VERSIONS_MIN = { Metadata: 12, Fetch: 13, ListOffsets: 4, OffsetFetch: 8, SaslHandshake: 1 };

type Sasl = (Login & { readonly mechanism: string }) | { readonly token: () => Promise<string> };

/** Returns the cluster at `addresses`, each of which is `host:port`. */
export function kafkaSource(
  addresses: readonly string[],
  { tls, sasl }: { readonly tls?: Pem | undefined; readonly sasl?: Sasl | undefined },
  runtime: ClientRuntime,
): RemoteCluster {
  const login = sasl && authenticatorOf(sasl, runtime);
  const openLink = (url: string) => {
    const { hostname, port } = new URL(url);
    return new KafkaClient({
      ...runtime.realTime,
      logger: runtime.logger,
      host: hostname.replace(/^\[|\]$/g, ''),
      port: Number(port),
      clientId: 'odradek-mirror',
      versionsMin: VERSIONS_MIN,
      tls,
      login,
    });
  };
  return new RemoteCluster(
    addresses.map((address) => `kafka://${address}`),
    { ...runtime, oneAddress: false, openLink },
  );
}

function authenticatorOf(sasl: Sasl, { random }: ClientRuntime): ClientAuthenticator {
  if ('token' in sasl)
    return saslAuthenticator({
      mechanism: BEARER,
      async *messages() {
        const challenge: Uint8Array = yield bearerMessage(`Bearer ${await sasl.token()}`);
        // A broker that rejects the token sends a challenge, and reports the failure once it is acknowledged (RFC 7628).
        if (challenge.length > 0) yield new TextEncoder().encode(SEPARATOR);
      },
    });
  const { mechanism, username, password } = sasl;
  if (mechanism === 'PLAIN')
    return saslAuthenticator({
      mechanism,
      *messages() {
        // RFC 4616, without an authorization identity.
        yield new TextEncoder().encode(`\0${username}\0${password}`);
      },
    });
  const scram = new ScramClient(
    { username, password },
    nodeDigests,
    random,
    mechanism === 'SCRAM-SHA-512' ? 'sha512' : 'sha256',
  );
  return saslAuthenticator({ mechanism, messages: () => scram.messages() });
}
