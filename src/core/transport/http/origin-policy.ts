import { isIP } from 'node:net';
import type { HttpRequest } from '../../platform/ports.ts';

const DEFAULT_PORTS: Readonly<Record<string, string>> = { 'http:': '80', 'https:': '443' };

/**
 * Checks a request's Origin header (RFC 6455 section 10.2). Browsers let any page open a WebSocket to any
 * address, including a cluster on the visitor's private network. Only these are allowed:
 * - requests without an origin, which do not come from a browser;
 * - origins in `allowedOrigins`, or any origin if it contains `*`;
 * - the advertised addresses of the cluster's listeners;
 * - same-origin requests to an IP address, `localhost` or one of `ownNames`.
 *
 * Other same-origin requests are rejected to prevent DNS rebinding.
 */
export function mayConnect(
  { origin, host }: { readonly origin?: string | undefined; readonly host?: string | undefined },
  { allowedOrigins, ownNames }: OriginPolicy,
  clusterAddresses: Iterable<string> = [],
): boolean {
  if (origin === undefined || allowedOrigins.includes('*') || allowedOrigins.includes(origin)) return true;
  if (host === undefined || !URL.canParse(origin)) return false;
  const url = new URL(origin);
  if (allowedOrigins.includes(`${url.protocol}//${url.hostname}:*`)) return true;
  const address = `${url.hostname}:${url.port || DEFAULT_PORTS[url.protocol]}`;
  for (const own of clusterAddresses) if (own.toLowerCase() === address) return true;
  // Parse the host with the origin's scheme, so that default ports are normalized in the same way.
  if (!URL.canParse(`${url.protocol}//${host}`) || new URL(`${url.protocol}//${host}`).host !== url.host)
    return false;
  const name = url.hostname.replace(/^\[|\]$/g, '');
  return isIP(name) !== 0 || name === 'localhost' || ownNames.includes(name);
}

/** Classifies an HTTP request by the rules of `mayConnect`. */
export function originTrustOf(
  { origin, host }: Parameters<typeof mayConnect>[0],
  policy: OriginPolicy,
  clusterAddresses?: Iterable<string>,
): NonNullable<HttpRequest['originTrust']> {
  const { allowedOrigins, ownNames } = policy;
  if (origin === undefined) {
    // A reverse proxy may have terminated TLS.
    const isKnown =
      allowedOrigins.includes(`https://${host}`) ||
      mayConnect({ origin: host && `http://${host}`, host }, policy, clusterAddresses);
    return isKnown ? 'listed' : 'unknownHost';
  }
  const listed = { allowedOrigins: allowedOrigins.filter((each) => each !== '*'), ownNames };
  if (mayConnect({ origin, host }, listed, clusterAddresses)) return 'listed';
  return allowedOrigins.includes('*') ? 'wildcard' : 'foreign';
}

export interface OriginPolicy {
  /** Origins such as `https://app.example.org` and `http://localhost:*`, or `*` for all. */
  readonly allowedOrigins: readonly string[];
  /** The host names under which clients reach this listener. */
  readonly ownNames: readonly string[];
}

/** The default policy: only pages of the listener's own origin may connect. */
export const OWN_PAGES_ONLY: OriginPolicy = { allowedOrigins: [], ownNames: [] };
