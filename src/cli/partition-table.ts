import {
  acceptLossCommand,
  countStates,
  isLost,
  PARTITION_STATES,
} from '../core/client/admin/health/partition-health.ts';
import type { PartitionHealth, PartitionState } from '../core/client/admin/operation-types.ts';
import { partitionName } from '../core/client/topic-partition.ts';
import { type Cell, table } from './output.ts';
import { bold, green, red, yellow } from './style.ts';

const PAINT: Readonly<Record<PartitionState, (text: string) => string>> = {
  offline: red,
  'under-min-isr': red,
  'under-replicated': yellow,
  moving: (text) => text,
  ok: (text) => text,
};

/** Formats a summary such as `12 partitions: 2 under-replicated`, coloured by the worst state. */
export function healthLine(partitions: readonly PartitionHealth[]): string {
  const counts = countStates(partitions);
  const total = `${partitions.length} partition${partitions.length === 1 ? '' : 's'}`;
  const bad = PARTITION_STATES.filter((state) => state !== 'ok' && counts[state] > 0);
  const [worst] = bad;
  if (worst === undefined) return partitions.length === 0 ? total : green(`${total}, all in sync`);
  return PAINT[worst](`${total}: ${bad.map((state) => `${counts[state]} ${state}`).join(', ')}`);
}

/** Formats one row per partition. Lags are listed in replica order, with `?` if a broker did not respond. */
export function partitionTable(
  partitions: readonly PartitionHealth[],
  withTopic: boolean,
  offsets: (partition: PartitionHealth) => readonly [start: Cell, end: Cell],
): string {
  const titles = ['partition', 'leader', 'epoch', 'replicas', 'in sync', 'start offset', 'end offset'];
  const isTiered = partitions.some(({ tiers }) => tiers);
  const more = ['replica lag', ...sizeTitles(isTiered), 'state'];
  const rows = partitions.map((health): Cell[] => [
    ...(withTopic ? [health.topic] : []),
    health.partition,
    health.leader ?? 'none',
    health.leaderEpoch,
    health.replicas.map(({ broker }) => broker).join(','),
    health.isr.join(','),
    ...offsets(health),
    health.replicas.map(({ lag }) => lag ?? '?').join(','),
    ...sizeCells(health, isTiered),
    health.state,
  ]);
  const [head = '', ...lines] = table([...(withTopic ? ['topic'] : []), ...titles, ...more], rows).split(
    '\n',
  );
  const painted = lines.map((line, i) => PAINT[partitions[i]?.state ?? 'ok'](line));
  return [bold(head), ...painted, ...partitions.filter(isLost).map(lostLine)].join('\n');
}

/** Returns the titles of the size columns. A table with a tiered topic has three of them. */
export function sizeTitles(isTiered: boolean): string[] {
  return isTiered ? ['local size', 'remote size', 'upload lag'] : ['size'];
}

interface Sizes {
  readonly sizeBytes: number | null;
  readonly tiers?: { readonly remoteBytes: number; readonly uploadLagBytes: number } | undefined;
}

/** Formats the cells below `sizeTitles`. */
export function sizeCells({ sizeBytes, tiers }: Sizes, isTiered: boolean): Cell[] {
  const sizes = isTiered ? [sizeBytes, tiers?.remoteBytes, tiers?.uploadLagBytes] : [sizeBytes];
  return sizes.map((size) => (typeof size === 'number' ? sizeText(size) : null));
}

function lostLine(lost: PartitionHealth): string {
  const problem = `${partitionName(lost)} is lost: its last in-sync replica lost its data`;
  return red(`${problem}. To accept the loss, run: ${acceptLossCommand(lost)}`);
}

const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB'];

/** Formats a size, such as `512 B` or `1.5 MiB`. */
export function sizeText(bytes: number): string {
  let [size, unit] = [bytes, 0];
  while (size >= 1024 && unit < UNITS.length - 1) [size, unit] = [size / 1024, unit + 1];
  return `${unit === 0 ? size : size.toFixed(1)} ${UNITS[unit]}`;
}
