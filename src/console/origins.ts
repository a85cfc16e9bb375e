import type { ClusterDescription } from '../client/index.ts';
import { addressText, leadsTo } from '../platform/text/address.ts';

type Broker = ClusterDescription['brokers'][number];

/** The node that a page came from; undefined behind a proxy, where nobody reaches the nodes themselves. */
export const nodeBehind = (page: string, brokers: readonly Broker[]): Broker | undefined =>
  brokers.find(({ host, port }) => leadsTo(page, host, port));

/** Where a page can ask over HTTP: the address that it came from, or while that node is down those of the others. */
export function originsOf(page: string, brokers: readonly Broker[]): string[] {
  if (!nodeBehind(page, brokers)?.isFenced) return [page];
  const { protocol } = new URL(page);
  const running = brokers.filter(({ isFenced }) => !isFenced);
  return running.length === 0
    ? [page]
    : running.map(({ host, port }) => `${protocol}//${addressText(host, port)}`);
}
