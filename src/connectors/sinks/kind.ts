import type * as z from 'zod';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import type { CommonSettings, KindKeys } from './settings.ts';
import type { SinkRecord, Store } from './store.ts';

/** A sink type, such as `postgres` or `s3`: its configuration keys and its store factory. */
export interface SinkKind<Keys extends KindKeys = KindKeys> {
  readonly keys: Keys;
  /**
   * True if the sink can update a row from a Debezium event that omits unchanged fields
   * (`SinkValue.unavailable`), leaving those columns as they are.
   */
  readonly acceptsPartialRows?: boolean;
  /**
   * Connects to the sink's destination.
   * @throws SinkError for an invalid configuration or an unusable destination. Other errors are retried.
   */
  open(settings: CommonSettings & z.infer<z.ZodObject<Keys>>, logger: Logger, meter?: Meter): Promise<Store>;
  /** The text of what would be written for these records, for `--dry-run`. */
  preview(
    settings: CommonSettings & z.infer<z.ZodObject<Keys>>,
    records: readonly SinkRecord[],
  ): string | Promise<string>;
}

/** An identity function that lets TypeScript infer the settings type from `keys`. */
export const kindOf = <Keys extends KindKeys>(kind: SinkKind<Keys>): SinkKind<Keys> => kind;
