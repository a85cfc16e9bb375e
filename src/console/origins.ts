import type { ClusterDescription } from '../client/index.ts';
import { addressText, pointsTo } from '../platform/text/address.ts';

type Broker = ClusterDescription['brokers'][number];

/** Returns the node that served the page, or undefined if the page was loaded through a proxy. */
export const servingNode = (page: string, brokers: readonly Broker[]): Broker | undefined =>
  brokers.find(({ host, port }) => pointsTo(page, host, port));

/**
 * Returns the base URLs for the console's HTTP requests. This is normally the URL of the node that served the
 * page. While that node is fenced, the other nodes' URLs are returned.
 */
export function originsOf(page: string, brokers: readonly Broker[]): string[] {
  if (!servingNode(page, brokers)?.isFenced) return [page];
  const { protocol } = new URL(page);
  const running = brokers.filter(({ isFenced }) => !isFenced);
  return running.length === 0
    ? [page]
    : running.map(({ host, port }) => `${protocol}//${addressText(host, port)}`);
}
