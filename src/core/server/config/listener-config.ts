/**
 * The listener configuration. Two listeners have dedicated top-level keys: `ws` (`host`, `port`), which nodes
 * use to reach each other, and `kafka` (`kafka.port`). Others are defined by name under `listeners`. Each has
 * an encoding, a bind address and an advertised address.
 */
import * as z from 'zod';
import type { Encoding } from '../../protocol/encoding/encoding.ts';
import type { ProxyProtocol } from '../../transport/tcp/listener-front.ts';

export const port = z.int().min(0).max(65_535);
export const advertisedPort = port.min(1);
export const text = z.string().min(1).max(1000);

/** Strips the brackets that URLs put around an IPv6 address. */
export const withoutBrackets = (host: string): string => host.replace(/^\[(.*)\]$/, '$1');

/** The schema of a host name or IP address, without a scheme or port. */
export const host = text
  .overwrite(withoutBrackets)
  .refine((written) => /^([^\s/:@[\]]+|[\da-f]*:[\da-f]*:[\da-f:.%\w]*)$/i.test(written), {
    error: ({ input }) =>
      `"${input}" is not a valid host; use a host name or an IP address, without a scheme or port`,
  });

/** The keys with which a listener overrides the node-wide `security` settings. */
const protection = {
  tls: z
    .enum(['none', 'allowed', 'required'])
    .optional()
    .describe(
      'Whether this listener accepts only plaintext (`none`), both plaintext and TLS (`allowed`), or only TLS (`required`). By default it follows `security.tls.mode`.',
    ),
  certFile: text
    .optional()
    .describe(
      'The path of a PEM certificate for this listener, for example to match a different `advertisedHost`. Defaults to `security.tls.certFile`.',
    ),
  keyFile: text.optional().describe("The path of the PEM private key for this listener's `certFile`."),
  clientCertificates: z
    .enum(['none', 'requested', 'required'])
    .optional()
    .describe(
      'Whether clients of this listener present a certificate (mTLS). Defaults to `security.tls.clientCertificates`.',
    ),
  loginRequired: z
    .boolean()
    .optional()
    .describe('Requires clients of this listener to authenticate. Defaults to `security.loginRequired`.'),
  allowPlaintextCredentials: z
    .boolean()
    .optional()
    .describe(
      'Lets clients of this listener send PLAIN passwords, tokens and HTTP credentials without TLS. Defaults to `security.allowPlaintextCredentials`.',
    ),
  proxyProtocol: z
    .boolean()
    .optional()
    .describe(
      "Requires connections from `security.trustedProxies` to start with a PROXY protocol header (version 1 or 2), which names the client's address. Other peers connect as usual, and cannot send the header.",
    ),
  proxyTerminatesTls: z
    .boolean()
    .optional()
    .describe(
      'Treats the clients that the PROXY protocol names as encrypted, so that they can send tokens and PLAIN passwords. Set it only if the proxy accepts nothing but TLS.',
    ),
};

export const kafkaListener = z.strictObject({
  port: port
    .optional()
    .describe(
      'The port for clients that use the Kafka protocol. 0 selects a free port. If unset, the Kafka listener is disabled.',
    ),
  host: host.optional().describe('The address that the Kafka listener listens on. Defaults to `host`.'),
  advertisedHost: host
    .optional()
    .describe(
      'The host name or IP address that Kafka clients use to reach this node. Defaults to `advertisedHost` if that is set, and otherwise to `kafka.host`.',
    ),
  advertisedPort: port
    .optional()
    .describe(
      'The port that Kafka clients use to reach this node, for example through a proxy. Defaults to `kafka.port`.',
    ),
  ...protection,
});

const ENCODINGS = ['websocket', 'kafka'] as const satisfies readonly Encoding[];

const additionalListener = z.strictObject({
  encoding: z
    .enum(ENCODINGS)
    .describe(
      'The protocol of the listener `NAME`: `websocket` for Odradek clients and browsers, or `kafka` for Kafka clients.',
    ),
  port: port.describe('The port that this listener listens on. 0 selects a free port.'),
  host: host
    .optional()
    .describe('The address that this listener listens on. Defaults to the top-level `host`.'),
  advertisedHost: host
    .optional()
    .describe(
      "The host name or IP address that clients of this listener use to reach this node. Defaults to the top-level `advertisedHost` if that is set, and otherwise to the listener's `host`.",
    ),
  advertisedPort: advertisedPort
    .optional()
    .describe(
      "The port that clients of this listener use to reach this node, for example through a proxy. Defaults to the listener's `port`.",
    ),
  ...protection,
});

/** The user-defined listeners, by name. */
export const additionalListeners = z.record(z.string(), additionalListener);

type OwnKeys = z.output<typeof kafkaListener>;

/** The part of a node's config that defines its listeners. */
interface ListenerKeys {
  readonly host: string;
  readonly port: number;
  readonly advertisedHost?: string | undefined;
  readonly advertisedPort?: number | undefined;
  readonly kafka: OwnKeys;
  readonly security: {
    readonly loginRequired: boolean;
    readonly allowPlaintextCredentials: boolean;
    readonly trustedProxies: readonly string[];
    readonly tls: {
      readonly certFile?: string | undefined;
      readonly keyFile?: string | undefined;
      readonly mode: 'allowed' | 'preferred' | 'required';
      readonly clientCertificates: ListenerTls['clientCertificates'];
    };
  };
  readonly listeners: z.output<typeof additionalListeners>;
}

/** A listener's TLS settings. */
export interface ListenerTls {
  readonly certFile: string;
  readonly keyFile: string;
  /** If false, the listener accepts both TLS and plaintext connections. */
  readonly isRequired: boolean;
  readonly clientCertificates: 'none' | 'requested' | 'required';
}

export interface ListenerConfig {
  /**
   * The listener's registered name. Its clients are given the addresses of the same-named listeners on other
   * nodes.
   */
  readonly name: string;
  readonly encoding: Encoding;
  readonly host: string;
  readonly port: number;
  readonly advertisedHost: string;
  /** The port to advertise to clients. If undefined, the bound port is advertised. */
  readonly advertisedPort: number | undefined;
  /** The listener's TLS settings, or undefined if it accepts only plaintext. */
  readonly tls: ListenerTls | undefined;
  readonly loginRequired: boolean;
  readonly allowPlaintextCredentials: boolean;
  /** Undefined unless trusted proxies must send the PROXY protocol. */
  readonly proxyProtocol: ProxyProtocol | undefined;
  /** The config key that sets this listener's port, such as `kafka.port`. */
  readonly portKey: string;
}

/** The name of the listener at which nodes reach each other. */
export const NODE_LISTENER = 'ws';
const KAFKA_LISTENER = 'kafka';

/** Returns all configured listeners, starting with the inter-node listener. */
export function listenerConfigs(config: ListenerKeys): readonly ListenerConfig[] {
  const { kafka, listeners } = config;
  const create = (name: string, encoding: Encoding, portKey: string, keys: OwnKeys) => ({
    name,
    encoding,
    portKey,
    host: keys.host ?? config.host,
    port: keys.port ?? 0,
    advertisedHost: keys.advertisedHost ?? config.advertisedHost ?? keys.host ?? config.host,
    advertisedPort: keys.advertisedPort,
    tls: tlsOf(keys, config),
    loginRequired: keys.loginRequired ?? config.security.loginRequired,
    allowPlaintextCredentials: keys.allowPlaintextCredentials ?? config.security.allowPlaintextCredentials,
    proxyProtocol: keys.proxyProtocol ? { terminatesTls: keys.proxyTerminatesTls ?? false } : undefined,
  });
  return [
    create(NODE_LISTENER, 'websocket', 'port', {
      host: config.host,
      port: config.port,
      advertisedHost: config.advertisedHost,
      advertisedPort: config.advertisedPort,
    }),
    ...(kafka.port === undefined ? [] : [create(KAFKA_LISTENER, 'kafka', 'kafka.port', kafka)]),
    ...Object.entries(listeners).map(([name, keys]) =>
      create(name, keys.encoding, `listeners.${name}.port`, keys),
    ),
  ];
}

function tlsOf(keys: OwnKeys, { security: { tls: all } }: ListenerKeys): ListenerTls | undefined {
  const { certFile, keyFile } = keys.certFile === undefined ? all : keys;
  const mode = keys.tls ?? (all.mode === 'required' ? 'required' : 'allowed');
  if (certFile === undefined || keyFile === undefined || mode === 'none') return undefined;
  const { clientCertificates = all.clientCertificates } = keys;
  return { certFile, keyFile, isRequired: mode === 'required', clientCertificates };
}

/** Validates constraints that span several listener keys, and reports each violation with the key to change. */
export function checkListeners(config: ListenerKeys, reject: (key: string, message: string) => void): void {
  const { kafka, listeners, advertisedHost } = config;
  for (const name of Object.keys(listeners)) {
    if (name === NODE_LISTENER)
      reject(`listeners.${name}`, 'this name is reserved; configure the listener with host and port');
    else if (name === KAFKA_LISTENER)
      reject(`listeners.${name}`, 'this name is reserved; configure the listener with kafka.port');
    else if (!/^[a-z][a-z0-9]{0,30}$/.test(name))
      reject(
        `listeners.${name}`,
        'a listener name must consist of lower-case letters and digits, such as external',
      );
  }
  const ofNodes = { host: config.host, advertisedHost };
  const sections: (readonly [prefix: string, keys: OwnKeys])[] = [
    ['', ofNodes],
    ['kafka.', kafka],
    ...Object.entries(listeners).map(([name, keys]) => [`listeners.${name}.`, keys] as const),
  ];
  for (const [prefix, keys] of sections) {
    if (isWildcard(keys.host) && keys.advertisedHost === undefined && advertisedHost === undefined)
      reject(
        `${prefix}advertisedHost`,
        `${keys.host} cannot be advertised; set the host name that clients and other nodes use to reach this node`,
      );
    if ((keys.certFile === undefined) !== (keys.keyFile === undefined))
      reject(
        `${prefix}${keys.certFile ? 'keyFile' : 'certFile'}`,
        'certFile and keyFile must be set together',
      );
    if (keys.proxyProtocol && config.security.trustedProxies.length === 0)
      reject(
        'security.trustedProxies',
        `list the addresses of the proxies when ${prefix}proxyProtocol is set`,
      );
    if (keys.proxyTerminatesTls && !keys.proxyProtocol)
      reject(`${prefix}proxyProtocol`, `must be true when ${prefix}proxyTerminatesTls is set`);
    const requestsTls = (keys.tls ?? 'none') !== 'none' || (keys.clientCertificates ?? 'none') !== 'none';
    if (requestsTls && tlsOf(keys, config) === undefined)
      reject(`${prefix}certFile`, 'TLS requires a certificate; set this key or security.tls.certFile');
  }
  const before: ListenerConfig[] = [];
  for (const listener of listenerConfigs(config)) {
    const { portKey } = listener;
    const other = before.find((each) => haveSameAddress(each, listener));
    if (other)
      reject(
        portKey,
        `the listener ${other.name} already uses port ${other.port}; give each listener its own port`,
      );
    before.push(listener);
  }
}

const isWildcard = (host: string | undefined) => host === '0.0.0.0' || host === '::';

/**
 * True if the two listeners' bind addresses conflict. Port 0 never conflicts, because it selects a free port.
 */
function haveSameAddress(left: ListenerConfig, right: ListenerConfig): boolean {
  if (left.port === 0 || left.port !== right.port) return false;
  const hosts = [left.host, right.host];
  // `::` binds both IPv6 and IPv4, while `0.0.0.0` binds only IPv4.
  const isIpv6 = hosts.some((host) => host.includes(':'));
  return left.host === right.host || hosts.includes('::') || (hosts.includes('0.0.0.0') && !isIpv6);
}
