/** Finds a client's address in the forwarding headers of trusted reverse proxies. It performs no I/O. */

import { BlockList, isIP } from 'node:net';
import { canonicalAddress } from '../../platform/text/address.ts';

type Headers = Readonly<Record<string, string | readonly string[] | undefined>>;

/** What a proxy says about its client. */
export interface ForwardedClient {
  readonly address: string;
  /** Whether the client used TLS. Undefined if the proxy does not say. */
  readonly isEncrypted: boolean | undefined;
}

/** One proxy's statement about the party that connected to it. */
interface Hop {
  readonly node: string | undefined;
  readonly proto: string | undefined;
}

/** Parses an IP address or a CIDR range. Returns undefined if the text is neither. */
export function subnetOf(text: string): [address: string, prefix: number, 'ipv4' | 'ipv6'] | undefined {
  const [, address = '', written] = /^([\da-f:.]+)(?:\/(\d{1,3}))?$/i.exec(text) ?? [];
  const family = isIP(address);
  const bits = family === 4 ? 32 : 128;
  const prefix = Number(written ?? bits);
  return family === 0 || prefix > bits ? undefined : [address, prefix, family === 4 ? 'ipv4' : 'ipv6'];
}

export const hasForwardingHeader = (headers: Headers): boolean =>
  headers.forwarded !== undefined ||
  headers['x-forwarded-for'] !== undefined ||
  headers['x-forwarded-proto'] !== undefined;

export class TrustedProxies {
  readonly #subnets = new BlockList();
  readonly #isEmpty: boolean;

  constructor(subnets: readonly string[]) {
    this.#isEmpty = subnets.length === 0;
    for (const subnet of subnets.map(subnetOf)) if (subnet) this.#subnets.addSubnet(...subnet);
  }

  has(address: string): boolean {
    if (this.#isEmpty) return false;
    const canonical = canonicalAddress(address);
    const family = isIP(canonical);
    return family !== 0 && this.#subnets.check(canonical, family === 4 ? 'ipv4' : 'ipv6');
  }

  /**
   * Returns the client of a request from `peer`, or undefined if the peer is not trusted or names none. Most proxies
   * write one of `Forwarded` and `X-Forwarded-For` and pass the other on as the client sent it. So if the two
   * name different clients, neither is believed, and the result is `contradictory`.
   */
  clientOf(peer: string, headers: Headers): ForwardedClient | 'contradictory' | undefined {
    if (!hasForwardingHeader(headers) || !this.has(peer)) return undefined;
    const [standard, customary] = [forwardedHops(headers), xForwardedHops(headers)].map((hops) =>
      hops.length === 0 ? undefined : this.#follow(peer, hops),
    );
    if (!standard || !customary) return standard ?? customary;
    if (headers['x-forwarded-for'] !== undefined && standard.address !== customary.address)
      return 'contradictory';
    const claims = [standard.isEncrypted, customary.isEncrypted].filter((claim) => claim !== undefined);
    return { address: standard.address, isEncrypted: claims.length > 0 ? claims.every(Boolean) : undefined };
  }

  /** Each proxy appends its hop, so only those up to the last untrusted party are true. The client wrote the rest. */
  #follow(peer: string, hops: readonly Hop[]): ForwardedClient {
    let address = canonicalAddress(peer);
    let proto: string | undefined;
    for (const hop of hops.toReversed()) {
      proto = hop.proto ?? proto;
      const next = addressIn(hop.node ?? '');
      address = next ?? address;
      if (next === undefined || !this.has(next)) break;
    }
    return { address, isEncrypted: proto === undefined ? undefined : /^(https|wss)$/i.test(proto) };
  }
}

/** The hops nearest to the node are enough, and a longer list costs a lookup each. */
const HOPS_MAX = 32;

const listOf = (value: Headers[string]): string[] =>
  value === undefined
    ? []
    : String(value)
        .split(',')
        .slice(-HOPS_MAX)
        .map((item) => item.trim());

/**
 * Parses `Forwarded` (RFC 7239). It splits even within quotes: no address has a comma, and a client could otherwise
 * open a quote that swallows what the proxy appends.
 */
function forwardedHops(headers: Headers): Hop[] {
  return listOf(headers.forwarded).map((element) => {
    const pairs = element.split(';').map((pair) => /^(\w+)="?([^"]*)"?$/.exec(pair.trim()));
    const [node, proto] = ['for', 'proto'].map(
      (name) => pairs.find((pair) => pair?.[1]?.toLowerCase() === name)?.[2],
    );
    return { node, proto };
  });
}

/** Most proxies replace `X-Forwarded-Proto`, and some append to it, so the lists are aligned at their ends. */
function xForwardedHops(headers: Headers): Hop[] {
  const [nodes, protos] = [listOf(headers['x-forwarded-for']), listOf(headers['x-forwarded-proto'])];
  const length = Math.max(nodes.length, protos.length);
  return Array.from({ length }, (_, at) => ({ node: nodes.at(at - length), proto: protos.at(at - length) }));
}

/** Returns the address of `192.0.2.1`, `192.0.2.1:80`, `[2001:db8::1]:80` or `2001:db8::1`. */
function addressIn(node: string): string | undefined {
  const [, bracketed, dotted] = /^(?:\[([^\]]+)\]|([\d.]+))(?::[\w.-]+)?$/.exec(node) ?? [];
  const address = bracketed ?? dotted ?? node;
  return isIP(address) === 0 || address.includes('%') ? undefined : canonicalAddress(address);
}
