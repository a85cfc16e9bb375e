import { createServer } from 'node:net';
import type { Connection, ConnectionHandlers, Dialer } from '../../../src/core/platform/ports.ts';
import { WsDialer } from '../../../src/core/transport/websocket/ws-dialer.ts';
import { PortProbe } from './port-probe.ts';
import { type Direction, LinkProxy } from './proxy.ts';

/** Proxy ports are below the ephemeral range, because a proxy releases its port and binds it again later. */
const LOWEST = 10_000;
const HIGHEST = 30_000;
const ATTEMPTS_MAX = 1000;

export interface Target {
  readonly id: number;
  readonly host: string;
  readonly port: number;
}

/** A proxy's listen address and, optionally, the source address of its outgoing connections. */
interface ProxyAddress {
  readonly host: string;
  readonly dialsFrom?: string | undefined;
}

/** Returns the name that identifies a node in links. */
export const nodeName = (id: number): string => `node-${id}`;

/** All links to the nodes, with one proxy per link. */
export class Links {
  readonly #targets: readonly Target[];
  readonly #probes: ReadonlyMap<number, PortProbe>;
  readonly #links = new Map<string, LinkProxy>();
  readonly #addressOf: (from: string, to: number) => ProxyAddress;
  readonly #random: () => number;

  constructor(
    targets: readonly Target[],
    addressOf: (from: string, to: number) => ProxyAddress,
    random: () => number,
  ) {
    this.#targets = targets;
    this.#probes = new Map(targets.map(({ id, host, port }) => [id, new PortProbe(host, port)]));
    this.#addressOf = addressOf;
    this.#random = random;
  }

  get all(): LinkProxy[] {
    return [...this.#links.values()];
  }

  /** Opens the links of a node or a client to all (other) nodes. */
  async open(from: string): Promise<void> {
    for (const { id } of this.#targets) {
      const probe = this.#probes.get(id);
      const to = nodeName(id);
      if (to === from || probe === undefined || this.#links.has(`${from}->${to}`)) continue;
      const place = this.#addressOf(from, id);
      const port = await freePort(place.host);
      const link = new LinkProxy({ from, to, ...place, port, probe, random: this.#random });
      this.#links.set(link.name, link);
      await link.open();
    }
  }

  /**
   * Returns the link from a node or client to a node.
   * @throws Error if the link was not opened.
   */
  between(from: string, to: string): LinkProxy {
    const link = this.#links.get(`${from}->${to}`);
    if (!link) throw new Error(`there is no link ${from}->${to}`);
    return link;
  }

  from(name: string): LinkProxy[] {
    return this.all.filter((link) => link.from === name);
  }

  to(name: string): LinkProxy[] {
    return this.all.filter((link) => link.to === name);
  }

  /** Blocks data from `from` to `to`, regardless of which side opened the connection. */
  cutOneWay(from: string, to: string): void {
    this.#each(from, to, (link, direction) => link.cut(direction));
  }

  cutBoth(one: string, other: string): void {
    this.cutOneWay(one, other);
    this.cutOneWay(other, one);
  }

  /** Blocks all traffic to and from a node or client. */
  isolate(name: string): void {
    for (const link of [...this.from(name), ...this.to(name)]) link.cut();
  }

  heal(): void {
    for (const link of this.all) link.heal();
  }

  /** Maps each node's `host:port` to the proxy address that `from` must connect to. */
  addressesFor(from: string): Record<string, string> {
    const entries = this.#targets.flatMap(({ id, host, port }) => {
      const link = this.#links.get(`${from}->${nodeName(id)}`);
      return link ? [[`${host}:${port}`, `${link.host}:${link.port}`]] : [];
    });
    return Object.fromEntries(entries);
  }

  close(): void {
    for (const probe of this.#probes.values()) probe.close();
    for (const link of this.all) link.close();
  }

  #each(from: string, to: string, act: (link: LinkProxy, direction: Direction) => void): void {
    const dialed = this.#links.get(`${from}->${to}`);
    const answered = this.#links.get(`${to}->${from}`);
    if (dialed) act(dialed, 'forward');
    if (answered) act(answered, 'backward');
  }
}

async function freePort(host: string): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const port = LOWEST + Math.floor(Math.random() * (HIGHEST - LOWEST));
    if (await isFree(host, port)) return port;
  }
  throw new Error(`no free port between ${LOWEST} and ${HIGHEST} on ${host}`);
}

function isFree(host: string, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.on('error', () => resolve(false));
    server.listen(port, host, () => server.close(() => resolve(true)));
  });
}

/** Dials a client's proxies in place of the nodes. */
export class LinkDialer implements Dialer {
  readonly #dialer = new WsDialer();
  readonly #addresses: Readonly<Record<string, string>>;

  /** @param addresses Maps each node's `host:port` to that of its proxy. */
  constructor(addresses: Readonly<Record<string, string>>) {
    this.#addresses = addresses;
  }

  connect(
    url: string,
    options: { readonly messageBytesMax: number; readonly connectTimeoutMs: number },
    handlers: ConnectionHandlers,
  ): Connection {
    const { host } = new URL(url);
    const address = this.#addresses[host];
    if (address === undefined) throw new Error(`no link to ${host}`);
    return this.#dialer.connect(`ws://${address}`, options, handlers);
  }
}
