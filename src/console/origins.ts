import type { ClusterDescription } from '../client/index.ts';
import { addressText, pointsTo } from '../core/platform/text/address.ts';

type Broker = ClusterDescription['brokers'][number];

/** Returns the node that served the page, or undefined if the page was loaded through a proxy. */
export const servingNode = (page: string, brokers: readonly Broker[]): Broker | undefined =>
  brokers.find(({ host, port }) => pointsTo(page, host, port));

/**
 * Returns the base URLs for the console's HTTP requests, in the order in which to try them: the node that
 * served the page first, and fenced nodes last. A page that was loaded through a proxy uses only the proxy.
 */
export function originsOf(page: string, brokers: readonly Broker[]): string[] {
  const own = servingNode(page, brokers);
  if (!own) return [page];
  const { protocol } = new URL(page);
  return [own, ...brokers.filter((each) => each !== own)]
    .sort((a, b) => Number(a.isFenced) - Number(b.isFenced))
    .map((each) => (each === own ? page : `${protocol}//${addressText(each.host, each.port)}`));
}
