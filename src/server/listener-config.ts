/**
 * The listeners of a node. Two have keys of their own at the top of the config: `ws` (`host`, `port`), where
 * nodes reach each other, and `kafka` (`kafka.port`). Any others stand under `listeners`, by name. Each has an
 * encoding, an address to listen on, and an address that its callers are told.
 */
import * as z from 'zod';
import type { Encoding } from '../protocol/encoding.ts';

export const port = z.int().min(0).max(65_535);
export const advertisedPort = port.min(1);
export const text = z.string().min(1).max(1000);

/** Accepts an IPv6 address in brackets, as URLs write it. */
export const withoutBrackets = (host: string): string => host.replace(/^\[(.*)\]$/, '$1');

/** A host name or an IP address. The scheme and the port of an address do not belong here. */
export const host = text
  .overwrite(withoutBrackets)
  .refine((written) => /^([^\s/:@[\]]+|[\da-f]*:[\da-f]*:[\da-f:.%\w]*)$/i.test(written), {
    error: ({ input }) => `"${input}" is no host; write a name or an IP address, without a scheme or a port`,
  });

/** The keys by which a listener differs from what `security` says for all. */
const protection = {
  tls: z
    .enum(['none', 'allowed', 'required'])
    .optional()
    .describe('Whether its clients use TLS; as `security.tls.mode` has it unless set.'),
  certFile: text
    .optional()
    .describe(
      'A certificate of its own, as for another `advertisedHost`; `security.tls.certFile` unless set.',
    ),
  keyFile: text.optional().describe('The key of that certificate.'),
  clientCertificates: z
    .enum(['none', 'requested', 'required'])
    .optional()
    .describe('Ask its clients for certificates; as `security.tls.clientCertificates` unless set.'),
  loginRequired: z
    .boolean()
    .optional()
    .describe('Refuse its clients unless they log in; as `security.loginRequired` unless set.'),
};

export const kafkaListener = z.strictObject({
  port: port.optional().describe("For Kafka's own clients; 0 takes a free one. Unset: they can't connect."),
  host: host.optional().describe("The address to listen on for Kafka's clients; `host` unless set."),
  advertisedHost: host
    .optional()
    .describe("The name under which Kafka's clients reach this node; `advertisedHost`, else `kafka.host`."),
  advertisedPort: port.optional().describe('The port under which they do; `kafka.port` unless set.'),
  ...protection,
});

const ENCODINGS = ['websocket', 'kafka'] as const satisfies readonly Encoding[];

const furtherListener = z.strictObject({
  encoding: z
    .enum(ENCODINGS)
    .describe("The clients of the listener `NAME`: Odradek's own and browsers (`websocket`), or Kafka's."),
  port: port.describe('The port that it listens on; 0 takes a free one.'),
  host: host.optional().describe('The address that it listens on; `host` unless set.'),
  advertisedHost: host
    .optional()
    .describe('The name under which its clients reach this node; `advertisedHost`, else where it listens.'),
  advertisedPort: advertisedPort
    .optional()
    .describe('The port under which they do, as behind a proxy; the port that it listens on unless set.'),
  ...protection,
});

/** The listeners that the config names itself, by name. */
export const furtherListeners = z.record(z.string(), furtherListener);

type OwnKeys = z.output<typeof kafkaListener>;

/** The part of a node's config that its listeners are made of. */
interface ListenerKeys {
  readonly host: string;
  readonly port: number;
  readonly advertisedHost?: string | undefined;
  readonly advertisedPort?: number | undefined;
  readonly kafka: OwnKeys;
  readonly security: {
    readonly loginRequired: boolean;
    readonly tls: {
      readonly certFile?: string | undefined;
      readonly keyFile?: string | undefined;
      readonly mode: 'allowed' | 'preferred' | 'required';
      readonly clientCertificates: ListenerTls['clientCertificates'];
    };
  };
  readonly listeners: z.output<typeof furtherListeners>;
}

/** The way in which a listener takes TLS. */
export interface ListenerTls {
  readonly certFile: string;
  readonly keyFile: string;
  /** Otherwise it takes both kinds of connections. */
  readonly isRequired: boolean;
  readonly clientCertificates: 'none' | 'requested' | 'required';
}

export interface ListenerConfig {
  /** The name that a node registers it by. A client is told the addresses of the same name on other nodes. */
  readonly name: string;
  readonly encoding: Encoding;
  readonly host: string;
  readonly port: number;
  readonly advertisedHost: string;
  /** Undefined for the port that it listens on. */
  readonly advertisedPort: number | undefined;
  /** Undefined without TLS. */
  readonly tls: ListenerTls | undefined;
  readonly loginRequired: boolean;
  /** The config key of its port. */
  readonly portKey: string;
}

/** The name of the listener at which nodes reach each other. */
export const NODE_LISTENER = 'ws';
const KAFKA_LISTENER = 'kafka';

/** All listeners that a config asks for; the one for other nodes comes first. */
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

/** Finds what is wrong with the listeners as a whole, and tells `refuse` of it with the key to change. */
export function checkListeners(config: ListenerKeys, refuse: (key: string, message: string) => void): void {
  const { kafka, listeners, advertisedHost } = config;
  for (const name of Object.keys(listeners)) {
    if (name === NODE_LISTENER) refuse(`listeners.${name}`, 'this listener is set by host and port');
    else if (name === KAFKA_LISTENER) refuse(`listeners.${name}`, 'this listener is set by kafka.port');
    else if (!/^[a-z][a-z0-9]{0,30}$/.test(name))
      refuse(`listeners.${name}`, 'name a listener in lower-case letters and digits, such as external');
  }
  const ofNodes = { host: config.host, advertisedHost };
  const sections: (readonly [prefix: string, keys: OwnKeys])[] = [
    ['', ofNodes],
    ['kafka.', kafka],
    ...Object.entries(listeners).map(([name, keys]) => [`listeners.${name}.`, keys] as const),
  ];
  for (const [prefix, keys] of sections) {
    if (isWildcard(keys.host) && keys.advertisedHost === undefined && advertisedHost === undefined)
      refuse(
        `${prefix}advertisedHost`,
        `nobody can connect to ${keys.host}; set the name under which others reach this node`,
      );
    if ((keys.certFile === undefined) !== (keys.keyFile === undefined))
      refuse(`${prefix}${keys.certFile ? 'keyFile' : 'certFile'}`, 'a certificate and its key go together');
    const asksForTls = (keys.tls ?? 'none') !== 'none' || (keys.clientCertificates ?? 'none') !== 'none';
    if (asksForTls && tlsOf(keys, config) === undefined)
      refuse(`${prefix}certFile`, 'there is no TLS without a certificate, here or in security.tls');
  }
  const before: ListenerConfig[] = [];
  for (const listener of listenerConfigs(config)) {
    const { portKey } = listener;
    const other = before.find((each) => haveSameAddress(each, listener));
    if (other)
      refuse(portKey, `the listener ${other.name} has port ${other.port} already; give each one of its own`);
    before.push(listener);
  }
}

const isWildcard = (host: string | undefined) => host === '0.0.0.0' || host === '::';

/** True if the system could not give both listeners their ports. A port of 0 is a free one each time. */
function haveSameAddress(left: ListenerConfig, right: ListenerConfig): boolean {
  if (left.port === 0 || left.port !== right.port) return false;
  const hosts = [left.host, right.host];
  // `::` takes the port for IPv4, too, and `0.0.0.0` for IPv4 alone.
  const isIpv6 = hosts.some((host) => host.includes(':'));
  return left.host === right.host || hosts.includes('::') || (hosts.includes('0.0.0.0') && !isIpv6);
}
