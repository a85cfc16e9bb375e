import type { ClusterDescription } from '../client/index.ts';
import { addressText, pointsTo } from '../platform/text/address.ts';

type Broker = ClusterDescription['brokers'][number];

/** Returns the node that served the page, or undefined if the page was loaded through a proxy. */
export const servingNode = (page: string, brokers: readonly Broker[]): Broker | undefined =>
  brokers.find(({ host, port }) => pointsTo(page, host, port));

/**
 * Returns the origins for HTTP requests: the page's own or, while that node is down, those of the other
 * nodes.
 */
export function originsOf(page: string, brokers: readonly Broker[]): string[] {
  if (!servingNode(page, brokers)?.isFenced) return [page];
  const { protocol } = new URL(page);
  const running = brokers.filter(({ isFenced }) => !isFenced);
  return running.length === 0
    ? [page]
    : running.map(({ host, port }) => `${protocol}//${addressText(host, port)}`);
}
