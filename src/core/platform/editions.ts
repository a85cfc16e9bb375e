/**
 * The defaults of each edition. The edge of the API turns them into options, so cores never see an edition. Edition 2027
 * is frozen: a new default requires a new edition.
 */

import { warnOnce } from './logging/console-logger.ts';
import type { Logger } from './ports.ts';

export const EDITION = 2027;

const DEFAULTS = {
  json: { numbers: 'exact', onLoss: 'throw' },
  consumer: { isolationLevel: 'read_committed' },
  group: { autoOffsetReset: 'earliest' },
  readers: { autoRecover: true },
  schemas: { strict: true, logicalTypes: true, rawBytes: true },
  streams: { views: true },
  state: { prefersDisk: true, inspectsCode: true },
  queues: { allJobs: true },
  // Releasing jobs and closing connections fit into the rest of 8 s.
  close: { outageMsMax: 7_500 },
  nest: { inbox: true, failFast: true },
  outbox: { requireTransaction: true, requireSource: true },
  capture: { guard: true, jsonNull: 'allow', truncateWaitMs: 1_000 },
  sinks: { onFailure: 'pause' },
  restore: { uniqueJobIds: true },
  mirror: { standby: true },
  migration: { requireSchemas: true, dropDeletedOffsets: true, copyTransactions: true },
} as const;

/** The option that selects an edition. */
export interface EditionOption<E extends number = number> {
  /**
   * Selects a set of safe defaults. Set `2027` in every new program. An explicit option overrides the edition. Without
   * an edition, the defaults are those of the first releases (docs/reference/editions.md).
   */
  readonly edition?: E | undefined;
}

/** `Current` if the compiler knows that an edition is set, and otherwise `Earlier`. */
export type ByEdition<E extends number, Current, Earlier> = number extends E ? Earlier : Current;

/** The type arguments that agree with a default serde that returns `T`. Without an edition, they are not checked. */
export type WithoutSerde<E extends number, T> = T | ByEdition<E, never, unknown>;

/** Returns the options, with the edition's default for each that is not set. */
export function withEdition<Options extends object | undefined>(
  edition: number | undefined,
  part: keyof typeof DEFAULTS,
  options: Options,
): Options {
  if (edition === undefined) return options;
  const filled: Record<string, unknown> = { ...options };
  for (const [name, value] of Object.entries(DEFAULTS[part])) filled[name] ??= value;
  return filled as Options;
}

/** Returns the time after which `close` gives up on an unreachable cluster, unless it has a `timeoutMs`. */
export const closeOutageMsOf = (edition: number | undefined): number | undefined =>
  edition === undefined ? undefined : DEFAULTS.close.outageMsMax;

/** Ends a message about an unsafe default. `option` is the option that overrides that default alone. */
export const editionAdvice = (option: string): string =>
  `Adopt edition ${EDITION} (docs/reference/editions.md), or set ${option}`;

/** Reports, once for each logger, that a program has met an unsafe default. `problem` must be a constant. */
export function warnOfDefault(logger: Logger, fields: object, problem: string, option: string): void {
  warnOnce(logger, fields, `${problem}. ${editionAdvice(option)}`);
}
