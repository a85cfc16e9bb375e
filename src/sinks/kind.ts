import type * as z from 'zod';
import type { Logger, Meter } from '../platform/ports.ts';
import { SinkError } from './errors.ts';
import type { CommonSettings, KindKeys } from './settings.ts';
import type { SinkRecord, Store } from './store.ts';

/** One kind of store: its keys in the config, and how it is opened. */
export interface SinkKind<Keys extends KindKeys = KindKeys> {
  readonly keys: Keys;
  /** Its store can leave the `unavailable` fields of a value as they are. */
  readonly acceptsPartialRows?: boolean;
  /** @throws SinkError where the config or the store's state will not do; other errors are tried again */
  open(settings: CommonSettings & z.infer<z.ZodObject<Keys>>, logger: Logger, meter?: Meter): Promise<Store>;
  /** The text of what would be written for these records, for `--dry-run`. */
  preview(
    settings: CommonSettings & z.infer<z.ZodObject<Keys>>,
    records: readonly SinkRecord[],
  ): string | Promise<string>;
}

/** Ties the type of the settings to the keys. */
export const kindOf = <Keys extends KindKeys>(kind: SinkKind<Keys>): SinkKind<Keys> => kind;

/** Loads the client library of a store, which only those install who use it. @throws SinkError `MISSING_PACKAGE` */
export async function peer<Library>(name: string, load: () => Promise<Library>): Promise<Library> {
  try {
    return await load();
  } catch (cause) {
    // The library imports the package, and the programs of the commands require it.
    const isMissing =
      cause instanceof Error && 'code' in cause && /^(ERR_)?MODULE_NOT_FOUND$/.test(`${cause.code}`);
    if (!isMissing) throw cause;
    throw new SinkError('MISSING_PACKAGE', `this sink needs the package ${name}: npm install ${name}`, {
      cause,
    });
  }
}
