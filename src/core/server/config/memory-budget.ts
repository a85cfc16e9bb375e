/** Divides a node's memory into shares, and lowers the limits that the user has not set to their share. */

import type { Logger } from '../../platform/ports.ts';
import type { NodeMemory } from '../../platform/process/memory.ts';
import type { NodeConfig } from './config.ts';

const MIB = 2 ** 20;
/** All defaults together fit into this much memory, if half of it may be heap. */
const AMPLE_BYTES = 8192 * MIB;
/** The minimums of the limits fit into this much memory. */
const SUPPORTED_BYTES_MIN = 512 * MIB;
/** What the runtime, the code and an idle node need. */
const RESERVED: NodeMemory = { memoryBytes: 128 * MIB, heapBytes: 32 * MIB };

type LimitName = keyof NodeConfig['limits'];
const REMOTE_CACHE = 'tieredStorage.cacheBytesMax';
type Key = `limits.${LimitName}` | typeof REMOTE_CACHE;

interface Share {
  readonly key: Key;
  readonly percent: number;
  /** Replaces `percent` without the edition, so that a node rejects only what would endanger its heap. */
  readonly percentWithoutEdition?: number;
  /** The memory that is charged for one unit of the limit. Defaults to 1. */
  readonly unitBytes?: number;
  /** The lowest value that still serves ordinary use. */
  readonly min: number;
  /** The memory at which the limit reaches its default, whatever its percentage. Defaults to `AMPLE_BYTES`. */
  readonly ampleBytes?: number;
  /** Replaces the default of the config with edition 2027. */
  readonly editionDefault?: number;
  /** Limits that must fit within this one, with the units that each of theirs needs, in case the user sets them. */
  readonly contains?: Partial<Record<LimitName, number>>;
  /** True if the memory is part of another share. */
  readonly isNested?: boolean;
  /** True if a lower limit rejects nothing, so that the share can make room for the minimums of others. */
  readonly isCache?: boolean;
}

/** The heap is half of the budget. These percentages leave a fifth of it for metadata, requests and garbage. */
const HEAP_SHARES: readonly Share[] = [
  { key: 'limits.trackedJobsBytesMax', percent: 12.5, min: 4 * MIB },
  { key: 'limits.producerStatesMax', percent: 7, percentWithoutEdition: 14, unitBytes: 600, min: 10_000 },
  { key: 'limits.endUsersProducersMax', percent: 1, percentWithoutEdition: 2, unitBytes: 500, min: 1000 },
  {
    key: 'limits.subscriptionEntriesMax',
    percent: 5,
    unitBytes: 100,
    min: 20_000,
    contains: {
      subscriptionEntriesPerConnectionMax: 1,
      endUsersSubscriptionBytesMax: 0.02,
      endUserSubscriptionBytesMax: 0.02,
    },
  },
  {
    key: 'limits.endUsersSubscriptionBytesMax',
    percent: 4,
    min: MIB,
    contains: { endUserSubscriptionBytesMax: 1 },
    isNested: true,
  },
  // Reads and writes each have a pool of this size.
  {
    key: 'limits.httpDecodedBytesMax',
    percent: 8,
    unitBytes: 2,
    min: 16 * MIB,
    contains: { httpBodyBytesMax: 8 },
  },
  { key: 'limits.shareKeyIndexBytesMax', percent: 2, min: 4 * MIB },
  { key: 'limits.idempotencyKeysMax', percent: 1, unitBytes: 200, min: 5000 },
  { key: 'limits.fetchSessionPartitionsMax', percent: 1, unitBytes: 300, min: 2000 },
  // A queue per tenant needs the default, and is meant to run on nodes with 4 GiB.
  {
    key: 'limits.shareSessionsMax',
    percent: 1.5,
    unitBytes: 12_000,
    min: 200,
    ampleBytes: 4096 * MIB,
    editionDefault: 30_000,
  },
];

const OFF_HEAP_SHARES: readonly Share[] = [
  // A record needs up to 120 bytes, and a failover can double their number.
  { key: 'limits.delayedRecordsMax', percent: 20, unitBytes: 240, min: 50_000 },
  {
    key: 'limits.connectionsMax',
    percent: 8,
    unitBytes: 15_000,
    min: 500,
    contains: { shareSessionsMax: 1 },
  },
  // The largest fetch response must fit, or its consumer would be disconnected at every attempt.
  {
    key: 'limits.connectionBuffersBytesMax',
    percent: 10,
    min: 64 * MIB,
    contains: {
      requestBytesMax: 2,
      responseBytesMax: 2,
      fetchBytesMax: 4,
      httpBodyBytesMax: 2,
      endUserRequestBytesMax: 4,
      endUsersBufferBytesMax: 2,
    },
  },
  {
    key: 'limits.endUsersBufferBytesMax',
    percent: 5,
    min: 16 * MIB,
    contains: { endUserRequestBytesMax: 2, endUserHttpDecodedBytesMax: 1 },
    isNested: true,
  },
  { key: 'limits.httpInFlightBytesMax', percent: 2, min: 8 * MIB, contains: { httpBodyBytesMax: 2 } },
  { key: 'limits.unwrittenBytesMax', percent: 4, min: 16 * MIB },
  { key: 'limits.journalBytesMax', percent: 4, unitBytes: 2, min: 4 * MIB, isCache: true },
  { key: 'limits.tailCacheBytesMax', percent: 1, min: 2 * MIB, isCache: true },
  { key: 'limits.keyIndexMemoryBytesMax', percent: 2, min: 4 * MIB, isCache: true },
  { key: 'limits.readCacheBytesMax', percent: 2, min: 4 * MIB, isCache: true },
  { key: 'limits.shareCacheBytesMax', percent: 3, min: 8 * MIB, isCache: true },
  { key: REMOTE_CACHE, percent: 5, min: 8 * MIB, isCache: true },
];

/** Lowering these rejects what a small node has accepted so far, so it requires the edition. */
const REJECTING: readonly Key[] = [
  'limits.subscriptionEntriesMax',
  'limits.endUsersSubscriptionBytesMax',
  'limits.httpDecodedBytesMax',
  'limits.idempotencyKeysMax',
  'limits.shareSessionsMax',
  'limits.delayedRecordsMax',
  'limits.connectionsMax',
  'limits.connectionBuffersBytesMax',
  'limits.endUsersBufferBytesMax',
  'limits.httpInFlightBytesMax',
];

export interface MemoryBudget {
  /** The config with the effective limits. */
  readonly config: NodeConfig;
  /** The new values of the limits that were lowered, by config key. */
  readonly lowered: Readonly<Record<string, number>>;
  /** The memory that each effective limit allows, by config key. No two overlap. */
  readonly shareBytes: Readonly<Record<string, number>>;
}

/**
 * Falls from 1 at half of `ampleBytes` to 0 at `ampleBytes`. In that range, the limits that have reached their defaults
 * leave room for the others to grow beyond their percentages.
 */
const shortfall = (bytes: number, ampleBytes: number): number =>
  Math.min(1, Math.max(0, 2 - (2 * bytes) / ampleBytes));

/** Returns the fraction of what caches have above their minimums that other shares need to reach theirs. */
function cacheReduction(budgetBytes: number): number {
  let [missingBytes, freeBytes] = [0, 0];
  for (const { percent, min, unitBytes = 1, isNested, isCache } of [...HEAP_SHARES, ...OFF_HEAP_SHARES]) {
    const surplusBytes = (budgetBytes * percent) / 100 - min * unitBytes;
    if (surplusBytes < 0 && !isNested) missingBytes -= surplusBytes;
    else if (isCache) freeBytes += surplusBytes;
  }
  return missingBytes < freeBytes ? missingBytes / freeBytes : 1;
}

export function warnOfLowMemory({ memoryBytes }: NodeMemory, logger: Logger): void {
  if (memoryBytes < SUPPORTED_BYTES_MIN)
    logger.warn(
      { memoryBytes },
      'This node has less than the supported 512 MiB of memory, so it can run out of memory before it reaches its limits',
    );
}

/** Never exceeds the defaults of the edition. `explicitKeys` are the config keys that the user has set, which keep their values. */
export function memoryBudget(
  written: NodeConfig,
  memory: NodeMemory,
  explicitKeys: ReadonlySet<string>,
): MemoryBudget {
  const spare = (kind: keyof NodeMemory) => memory[kind] - RESERVED[kind];
  const limits = { ...written.limits };
  const tieredStorage = { ...written.tieredStorage };
  const lowered: Record<string, number> = {};
  const shareBytes: Record<string, number> = {};
  // Without the edition, the limits that reject requests keep their defaults, so no reduction makes the shares fit.
  const reduction = written.edition === undefined ? 0 : cacheReduction(spare('memoryBytes'));

  const assign = (
    {
      key,
      percent: editionPercent,
      percentWithoutEdition,
      unitBytes = 1,
      min,
      contains = {},
      isNested,
      isCache,
      ampleBytes = AMPLE_BYTES,
      editionDefault,
    }: Share,
    budgetBytes: number,
  ) => {
    const name = key.slice('limits.'.length) as LimitName;
    const needs = Object.entries(contains)
      .filter(([inner]) => explicitKeys.has(`limits.${inner}`))
      .map(([inner, units]) => written.limits[inner as LimitName] * units);
    const percent =
      written.edition === undefined ? (percentWithoutEdition ?? editionPercent) : editionPercent;
    const given = key === REMOTE_CACHE ? tieredStorage.cacheBytesMax : limits[name];
    const isFixed = explicitKeys.has(key) || (written.edition === undefined && REJECTING.includes(key));
    const wanted = (written.edition && editionDefault) ?? given;
    const fullShare = (budgetBytes * percent) / 100 / unitBytes;
    const share = fullShare - (isCache ? reduction * (fullShare - min) : 0);
    const grown = wanted - (wanted - share) * shortfall(budgetBytes + RESERVED.memoryBytes, ampleBytes);
    const allowed = Math.floor(Math.max(share, grown, min, ...needs));
    const value = isFixed ? given : Math.min(wanted, allowed);
    if (key === REMOTE_CACHE) tieredStorage.cacheBytesMax = value;
    else limits[name] = value;
    if (!isFixed && value < wanted) lowered[key] = value;
    if (!isNested) shareBytes[key] = value * unitBytes;
  };
  for (const share of HEAP_SHARES) assign(share, Math.min(spare('memoryBytes'), 2 * spare('heapBytes')));
  for (const share of OFF_HEAP_SHARES) assign(share, spare('memoryBytes'));
  return { config: { ...written, limits, tieredStorage }, lowered, shareBytes };
}
