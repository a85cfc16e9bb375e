import type { Metric } from '../../src/core/platform/ports.ts';
import { allMetrics } from '../../src/node/metrics.ts';
import { markdownTable } from './markdown.ts';

/** Lists the given metrics, by default all metrics of a node. */
export function metricTable(metrics: readonly Metric[] = allMetrics()): string {
  const rows = metrics.map(({ name, type, labels, help, worry }) => [
    `\`${name}\``,
    type,
    labels?.map((label) => `\`${label}\``).join(', ') ?? '',
    help,
    worry ?? '',
  ]);
  return markdownTable(['metric', 'type', 'labels', 'meaning', 'investigate when'], rows);
}
