import type { EditionOption } from '../platform/editions.ts';
import type { Logger } from '../platform/ports.ts';
import { parseUrl, quotedUrl } from '../platform/text/passwords.ts';
import type { ClusterLimits } from './cluster/cluster.ts';
import { ClientError } from './errors.ts';
import type { JsonOptions } from './json-options.ts';
import type { Tracing } from './tracing.ts';

/** The credentials for SASL/SCRAM authentication. */
export interface SaslOptions {
  /** The user to authenticate as. */
  readonly username: string;
  /** The password. SCRAM never sends it over the network. */
  readonly password: string;
  /**
   * The SASL mechanism (Kafka: `sasl.mechanism`). `ODRADEK-CLUSTER-SECRET` authenticates with the secret that
   * the nodes share. Default `SCRAM-SHA-256`.
   */
  readonly mechanism?: 'SCRAM-SHA-256' | 'ODRADEK-CLUSTER-SECRET';
}

/** The credentials for SASL/SCRAM authentication with a password that changes. */
export interface SaslPasswordOptions extends Pick<SaslOptions, 'username' | 'mechanism'> {
  /**
   * Returns the current password. It is called for each authentication. An exception or a call that hangs is retried
   * with backoff, and reported as `TOKEN_UNAVAILABLE`.
   */
  readonly password: () => Promise<string> | string;
}

/** The token provider for SASL/OAUTHBEARER authentication. */
export interface SaslTokenOptions {
  /**
   * Returns a JWT from an issuer that the cluster trusts, or the `fetch` response whose body is that JWT. It is called
   * for each authentication, including reauthentication before a session expires.
   *
   * Null and the statuses 401 and 403 mean that the user is signed out, which fails with
   * `SASL_AUTHENTICATION_FAILED`. An exception, another error status, an error page or a call that hangs is retried
   * with backoff, and reported as `TOKEN_UNAVAILABLE`.
   */
  readonly token: () => Promise<TokenResult> | TokenResult;
}

/** The result of a token function: a JWT, null if the user is signed out, or the response of `fetch`. */
export type TokenResult =
  | string
  | null
  | {
      /** The HTTP status. */
      readonly status: number;
      /** Returns the body. */
      text(): Promise<string>;
    };

/** The forms of the option `sasl`. */
export type SaslCredentials = SaslOptions | SaslPasswordOptions | SaslTokenOptions;

/** `SaslOptions` or `SaslPasswordOptions`. Programs assign a function to the password, and also read it as a string. */
interface UncheckedSaslOptions extends Pick<SaslOptions, 'username' | 'mechanism'> {
  // biome-ignore lint/suspicious/noExplicitAny: only `any` satisfies both uses
  readonly password: any;
}

/** The options as a constructor takes them, with the type of the password checked. */
export type Checked<Options extends ClientOptions> = Omit<Options, 'sasl'> & {
  readonly sasl?: SaslCredentials;
};

/** The connection options of a client, in both Node.js and browsers. */
export interface ClientOptions extends Partial<ClusterLimits>, EditionOption {
  /**
   * The URLs of one or more nodes, as an array or a comma-separated string (Kafka: `bootstrap.servers`). Use
   * `ws://host:port`, or `wss://host:port` for TLS.
   */
  readonly bootstrap: string | readonly string[];
  /**
   * Opens all connections to the single bootstrap address, where the receiving node proxies them to the
   * target node. Use it when the nodes are not directly reachable, for example behind a reverse proxy or load
   * balancer. If the address belongs to a node, the client tries the other nodes directly while that node is
   * down. Without it, the client does this only for a node whose advertised address has failed. Default false.
   */
  readonly oneAddress?: boolean;
  /**
   * The id of the only cluster that the client may use, even after a planned switch. No request is sent to another.
   * By default, the client uses the cluster at its bootstrap addresses.
   */
  readonly clusterId?: string | undefined;
  /** The name that identifies this client in broker logs (Kafka: `client.id`). Default `odradek-client`. */
  readonly clientId?: string;
  /**
   * The credentials for SASL authentication: a username and password (SCRAM) or a token provider
   * (OAUTHBEARER). By default the client does not use SASL.
   */
  readonly sasl?: SaslOptions | UncheckedSaslOptions | SaslTokenOptions;
  /**
   * The timeout for each step of establishing a connection, in milliseconds (Kafka:
   * `socket.connection.setup.timeout.ms`). It doubles after each timeout, up to 30 seconds.
   * A DNS lookup has its own 10 seconds, except in browsers. Default 2,000, or 7,000 in browsers.
   */
  readonly connectTimeoutMs?: number;
  /** The largest response that the client accepts, in bytes. Default 128 MiB. */
  readonly responseBytesMax?: number;
  /**
   * Creates spans and propagates trace context in record headers. Pass `openTelemetry()` from `odradek/otel`. By
   * default the client does not trace.
   */
  readonly tracing?: Tracing | undefined;
  /**
   * The defaults of every `json()` serde that this client uses, including those that queues, streams and NestJS use by
   * default. The options of a serde take precedence.
   */
  readonly json?: JsonOptions | undefined;
  /**
   * Makes every count, list, lookup, removal and retry cover all jobs of a queue, whether they are plain, tracked or
   * added by BullMQ (docs/reference/mixed-queues.md). Default true with an edition, and otherwise false.
   */
  readonly allJobs?: boolean | undefined;
}

/** The options of `new Odradek`, in Node.js and in browsers. */
export interface OdradekOptions extends ClientOptions {
  /**
   * A logger, such as pino, for failures and retries. By default only important warnings are printed to the
   * console, such as an unknown option, or delayed records when there is no `waiting` listener.
   */
  readonly logger?: Logger;
}

/**
 * Validates and normalizes the bootstrap addresses. If they are missing, the error includes `problems`,
 * because the caller may have used a wrong option name such as `brokers`.
 */
export function addressesOf(
  bootstrap: string | readonly string[] | undefined,
  problems: readonly string[],
): string[] {
  if (typeof bootstrap !== 'string' && !Array.isArray(bootstrap)) {
    const message = "client: the address of a node is required, { bootstrap: 'ws://host:port' }";
    throw new ClientError('INVALID_CONFIG', [message, ...problems].join('. '));
  }
  const list = (typeof bootstrap === 'string' ? bootstrap.split(',') : bootstrap)
    .map((address) => String(address).trim())
    .filter((address) => address !== '');
  if (list.length === 0) throw new ClientError('INVALID_CONFIG', 'bootstrap: give the address of a node');
  return list.map((address) => {
    const url = parseUrl(address);
    if (url?.protocol !== 'ws:' && url?.protocol !== 'wss:') {
      throw new ClientError(
        'INVALID_CONFIG',
        `bootstrap: ${quotedUrl(address, `${list}`)} is not ws://host:port`,
      );
    }
    return `${url.protocol}//${url.host}${url.pathname.replace(/\/+$/, '')}`;
  });
}
