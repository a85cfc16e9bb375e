/** Formats `host:port`, with brackets around an IPv6 address. */
export function addressText(host: string, port: number): string {
  return `${host.includes(':') && !host.startsWith('[') ? `[${host}]` : host}:${port}`;
}

/** Returns whether `host` is `localhost` or an IPv4 or IPv6 loopback address. */
export const isLoopback = (host: string): boolean =>
  /^(localhost|\[?::1\]?|(::ffff:)?127\.[\d.]+)$/i.test(host);

/** Returns whether a URL points to the given host and port. All loopback names are treated as equal. */
export function pointsTo(url: string, host: string, port: number): boolean {
  const { protocol, hostname, port: named } = new URL(url);
  const plain = hostname.replace(/^\[|\]$/g, '');
  const usual = /s:$/.test(protocol) ? 443 : 80;
  return (Number(named) || usual) === port && (plain === host || (isLoopback(plain) && isLoopback(host)));
}

/**
 * Returns the URL for reaching a specific node through a shared address, such as a load balancer. The node
 * that accepts the connection proxies it to the target.
 */
export const addressOfNode = (url: string, nodeId: number): string => `${url}?node=${nodeId}`;

/** Returns the node id in a URL's `node` query parameter. */
export function nodeIn(url: string): number | undefined {
  const [, id] = /[?&]node=(\d{1,10})(?:&|$)/.exec(url) ?? [];
  return id === undefined ? undefined : Number(id);
}

/**
 * Returns one spelling for each IP address (RFC 5952), so that addresses can be compared as strings. Java writes `::1`
 * as `0:0:0:0:0:0:0:1`, and a listener on IPv6 sees the IPv4 client 10.0.0.1 as `::ffff:10.0.0.1`. Other text is unchanged.
 */
export function canonicalAddress(address: string): string {
  if (!address.includes(':')) return address;
  const [, bare] = /^\[?([\da-f:.]{2,45})(?:%[^\]]*)?\]?$/i.exec(address) ?? [];
  const url = `http://[${bare}]`;
  if (bare === undefined || !URL.canParse(url)) return address;
  const shortest = new URL(url).hostname.slice(1, -1);
  const mapped = /^::ffff:([\da-f]+):([\da-f]+)$/.exec(shortest)?.slice(1);
  const halves = mapped?.map((half) => Number.parseInt(half, 16));
  return halves?.flatMap((half) => [half >> 8, half & 0xff]).join('.') ?? shortest;
}

/** Expands the `::` in a canonical IPv6 address to zero groups, which is how Java formats addresses. */
export function uncompressedAddress(address: string): string {
  if (!address.includes('::')) return address;
  const [head = [], tail = []] = address.split('::').map((half) => half.split(':').filter(Boolean));
  return [...head, ...new Array(Math.max(0, 8 - head.length - tail.length)).fill('0'), ...tail].join(':');
}
