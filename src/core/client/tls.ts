/** The `tls` option of the Node.js clients. Browsers manage certificates themselves, so they never load this file. */

import { consoleLogger } from '../platform/logging/console-logger.ts';
import type { Dialer, Logger } from '../platform/ports.ts';
import { checkPem, type Pem } from '../transport/tcp/tls.ts';
import { WsDialer } from '../transport/websocket/ws-dialer.ts';
import { ClientError } from './errors.ts';
import type { ClientOptions } from './options.ts';

/** The certificates for `wss://` connections from Node.js. Each option is the content of a PEM file, not its path. */
export interface TlsOptions {
  /**
   * The certificate authorities (CAs) that the nodes' certificates are verified against (Kafka:
   * `ssl.truststore.certificates`). By default, those that Node.js trusts, including `NODE_EXTRA_CA_CERTS`.
   */
  readonly ca?: string | Uint8Array | undefined;
  /** The client certificate for mTLS, followed by any intermediate certificates. Requires `key`. */
  readonly cert?: string | Uint8Array | undefined;
  /** The unencrypted private key of `cert`. */
  readonly key?: string | Uint8Array | undefined;
}

/** Returns the current certificates. The second part lets programs read `options.tls?.ca` without narrowing. */
export type TlsProvider = (() => TlsOptions) & { readonly [Name in keyof TlsOptions]?: undefined };

const NAMES: readonly string[] = ['ca', 'cert', 'key'] satisfies (keyof TlsOptions)[];

const invalid = (problem: string) => new ClientError('INVALID_CONFIG', `client: ${problem}`);

/**
 * Returns a dialer that applies the `tls` option, and the remaining options.
 * @throws ClientError `INVALID_CONFIG` if `tls` is invalid, or has certificates for a `ws://` address
 */
export function splitTls<Options extends Pick<ClientOptions, 'bootstrap'>>(
  options: Options & { readonly tls?: TlsOptions | (() => TlsOptions) | undefined },
  logger?: Logger,
): [Dialer, Options] {
  // Other clients switch TLS with a boolean, and JavaScript programs pass one here too. `true` selects the defaults.
  const tls: unknown = options?.tls;
  if (tls === undefined) return [new WsDialer(), options];
  const others = { ...options, tls: undefined };
  if (tls === false || tls === null) return [new WsDialer(), others];
  const warnings = logger ?? consoleLogger;
  const isFunction = typeof tls === 'function';
  const pem = tls === true || isFunction ? {} : pemOf(tls, warnings);
  if (/(^|,)\s*ws:/i.test(String(options.bootstrap))) {
    // A caller that passes certificates expects encryption, so do not connect without it.
    if (isFunction || Object.keys(pem).length > 0)
      throw invalid('with tls, every bootstrap address must begin with wss://');
    warnings.warn({}, 'client: tls does nothing for a ws:// address, which is not encrypted; use wss://');
  }
  const identity = {
    // The dialer reads this for each connection, which fails if the function does.
    get pem(): Pem {
      return isFunction ? pemOf(tls(), warnings) : pem;
    },
  };
  return [new WsDialer({ identity }), others];
}

function pemOf(tls: unknown, logger: Logger): Pem {
  if (typeof tls !== 'object' || tls === null) throw invalid('tls must be an object, { ca, cert, key }');
  if (tls instanceof Promise) {
    tls.catch(() => {});
    throw invalid('tls must not be a promise; load the certificates beforehand, or use readFileSync');
  }
  const pem: Record<string, string> = {};
  for (const [name, value] of Object.entries(tls)) {
    if (value === undefined) continue;
    if (!NAMES.includes(name)) {
      logger.warn({}, `client: tls.${name} is unknown and does nothing; use ${NAMES.join(', ')}`);
      continue;
    }
    const text = value instanceof Uint8Array ? new TextDecoder().decode(value) : value;
    // Node.js ignores a `ca` that is not PEM. The message omits the value, because it may be a private key.
    if (typeof text !== 'string' || !text.includes('-----BEGIN '))
      throw invalid(`tls.${name} must be the content of a PEM file, such as readFileSync('${name}.pem')`);
    pem[name] = text;
  }
  if ('cert' in pem !== 'key' in pem) throw invalid('tls.cert and tls.key must be set together');
  try {
    checkPem(pem);
  } catch (error) {
    throw invalid(`tls.cert and tls.key are not a certificate and its unencrypted key (${String(error)})`);
  }
  return pem;
}
