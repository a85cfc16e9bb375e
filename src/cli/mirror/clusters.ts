/** Connects the mirror commands to their source and their target. */

import { readFileSync } from 'node:fs';
import { Odradek } from '../../client/node.ts';
import { addressesOf } from '../../core/client/options.ts';
import { asError } from '../../core/platform/as-error.ts';
import { textOf } from '../../core/platform/text/text-encoding.ts';
import { kafkaSource } from '../../mirrors/runner/kafka-source.ts';
import { RemoteCluster } from '../../mirrors/runner/remote-cluster.ts';
import { withConnection } from '../connection.ts';
import { expandHome } from '../options.ts';
import { UsageError } from '../run.ts';
import { type TokenOptions, tokenSourceOf } from './source-token.ts';

export interface SourceOptions extends TokenOptions {
  readonly bootstrap: string;
  readonly from?: string | undefined;
  readonly sourceTls?: boolean | undefined;
  readonly sourceCa?: string | undefined;
  readonly sourceCert?: string | undefined;
  readonly sourceKey?: string | undefined;
  readonly sourceMechanism?: string | undefined;
  readonly sourceRegistry?: string | undefined;
  readonly sourceOneAddress?: boolean | undefined;
}

const DEFAULT_MECHANISM = 'SCRAM-SHA-256';
const CREDENTIALS = 'ODRADEK_SOURCE_USER and ODRADEK_SOURCE_PASSWORD';
const ADVICE: Readonly<Record<string, string>> = {
  SASL_AUTHENTICATION_FAILED: `check --source-mechanism, ${CREDENTIALS}`,
  UNSUPPORTED_SASL_MECHANISM: 'set --source-mechanism',
  ILLEGAL_SASL_STATE: 'this listener does not use SASL, so unset ODRADEK_SOURCE_USER',
  UNSUPPORTED_VERSION: 'a mirror requires Kafka 3.1 or later; use MirrorMaker 2 for older ones',
};

const TOKEN_ADVICE: Readonly<Record<string, string>> = {
  SASL_AUTHENTICATION_FAILED: 'check the token',
  UNSUPPORTED_SASL_MECHANISM: 'use a listener that accepts tokens',
  ILLEGAL_SASL_STATE: 'this listener does not use SASL, so give no token',
};

const remoteOf = (client: Odradek, bootstrap: string) =>
  new RemoteCluster(addressesOf(bootstrap, []), client.internalCluster().runtime);

/** Runs `work` with the target. */
export function withTarget<T>(bootstrap: string, work: (target: RemoteCluster) => Promise<T>): Promise<T> {
  return withConnection(bootstrap, ({ client }) => {
    const target = remoteOf(client, bootstrap);
    return work(target).finally(() => target.close());
  });
}

/** Replaces `withTarget` for work that needs only the source. It does not connect to the target. */
export async function withoutTarget<T>(
  bootstrap: string,
  work: (target: RemoteCluster) => Promise<T>,
): Promise<T> {
  const client = new Odradek({ bootstrap });
  return await work(remoteOf(client, bootstrap)).finally(() => client.close());
}

/** Runs `work` with both clusters, after checking that the source responds. */
export function withClusters<T>(
  options: SourceOptions,
  work: (clusters: { source: RemoteCluster; target: RemoteCluster }) => Promise<T>,
  connect = withTarget,
): Promise<T> {
  const { from, sourceMechanism, sourceOneAddress: oneAddress = false } = options;
  if (!from) throw new UsageError('--from is required: host:port for Kafka, or ws://host:port for Odradek');
  const addresses = from.split(',').map((address) => address.trim());
  const isOdradek = addresses.every((address) => /^wss?:\/\/[^@]+$/.test(address));
  if (
    !isOdradek &&
    !addresses.every((address) => /^[^/@\s]+:\d+$/.test(address) && URL.canParse(`kafka://${address}`))
  )
    throw new UsageError(
      '--from must list either host:port (Kafka) or ws://host:port (Odradek), separated by commas',
    );
  const { ODRADEK_SOURCE_USER: username, ODRADEK_SOURCE_PASSWORD: password } = process.env;
  const token = tokenSourceOf(options);
  if (token && (username || password || sourceMechanism))
    throw new UsageError(
      'a token replaces --source-mechanism, ODRADEK_SOURCE_USER and ODRADEK_SOURCE_PASSWORD',
    );
  const user = username && password ? { username, password } : undefined;
  if (!user && (username || password || sourceMechanism))
    throw new UsageError(`SASL requires both ${CREDENTIALS}`);
  const mechanism = sourceMechanism ?? DEFAULT_MECHANISM;
  const tls = tlsOf(options);
  if (isOdradek && mechanism !== DEFAULT_MECHANISM)
    throw new UsageError(`a ws:// or wss:// source uses ${DEFAULT_MECHANISM}`);
  if (isOdradek && tls && /(^|,)\s*ws:/.test(from))
    throw new UsageError('with TLS, --from must begin with wss://');
  if (!isOdradek && oneAddress)
    throw new UsageError('--source-one-address requires a ws:// or wss:// source');
  return connect(options.bootstrap, async (target) => {
    const client = isOdradek
      ? new Odradek({
          bootstrap: from,
          clientId: 'odradek-mirror',
          oneAddress,
          tls,
          ...(user && { sasl: user }),
          ...(token && { sasl: { token } }),
        })
      : undefined;
    const source = client
      ? remoteOf(client, from)
      : kafkaSource(
          addresses,
          { tls, sasl: token ? { token } : user && { ...user, mechanism } },
          target.runtime,
        );
    try {
      await source.refresh().catch((cause: unknown) => {
        const { code = '', message } = asError(cause) as Error & { code?: string };
        const advice =
          (token && TOKEN_ADVICE[code]) ??
          ADVICE[code] ??
          `check --from, and whether the source requires TLS (--source-tls, --source-ca, --source-cert) or SASL (${CREDENTIALS})`;
        throw new Error(`cannot read the source (${message}); ${advice}`, { cause });
      });
      return await work({ source, target });
    } finally {
      source.close();
      await client?.close();
    }
  });
}

/** Returns the URL of the source's registry, with the credentials from the environment. */
export function sourceRegistryUrl({ sourceRegistry }: SourceOptions): string | undefined {
  if (sourceRegistry === undefined) return undefined;
  if (!/^https?:\/\/[^,]+$/.test(sourceRegistry) || !URL.canParse(sourceRegistry))
    throw new UsageError('--source-registry must be one URL, such as http://registry:8081');
  const { ODRADEK_SOURCE_REGISTRY_USER: user, ODRADEK_SOURCE_REGISTRY_PASSWORD: password = '' } = process.env;
  const url = new URL(sourceRegistry);
  if (user) [url.username, url.password] = [encodeURIComponent(user), encodeURIComponent(password)];
  return url.href;
}

function tlsOf({
  sourceTls,
  sourceCa: ca,
  sourceCert: cert,
  sourceKey: key,
}: SourceOptions): Record<string, string> | undefined {
  const files = Object.entries({ ca, cert, key }).flatMap(([name, file]) =>
    file === undefined ? [] : [[name, readPem(name, file)]],
  );
  return sourceTls || files.length > 0 ? Object.fromEntries(files) : undefined;
}

function readPem(name: string, file: string): string {
  try {
    const bytes = readFileSync(expandHome(file));
    // DER starts with a SEQUENCE whose length has two bytes, and so do PKCS #12 files.
    const isDer = bytes[0] === 0x30 && bytes[1] === 0x82;
    const text = isDer ? '' : textOf(bytes).replace(/\r\n?/g, '\n');
    if (!text.includes('-----BEGIN ')) throw new Error('it is not a PEM file; convert it with openssl');
    if (/^(-----BEGIN |Proc-Type: 4,)ENCRYPTED/m.test(text))
      throw new Error('it is encrypted; decrypt it with "openssl pkey"');
    return text;
  } catch (error) {
    throw new UsageError(`cannot read --source-${name} ${file}: ${asError(error).message}`);
  }
}
