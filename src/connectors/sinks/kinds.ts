import type * as z from 'zod';
import type { SinkKind } from './kind.ts';
import type { commonKeys } from './settings.ts';

const openSearch = async () => (await import('./opensearch/index.ts')).openSearch;

/** A lazy loader for each sink type, keyed by the value of the `kind` setting. */
export const kinds = {
  elasticsearch: openSearch,
  opensearch: openSearch,
  gcs: async () => (await import('./files/gcs.ts')).gcs,
  hdfs: async () => (await import('./files/hdfs.ts')).hdfs,
  s3: async () => (await import('./files/s3.ts')).s3,
  postgres: async () => (await import('./postgres/index.ts')).postgres,
} satisfies Record<string, () => Promise<unknown>>;

type KindName = keyof typeof kinds;

type KeysOf<Name extends KindName> =
  Awaited<ReturnType<(typeof kinds)[Name]>> extends SinkKind<infer Keys> ? Keys : never;

/**
 * The configuration of a sink. `kind` selects the store: `postgres`, `opensearch`, `elasticsearch`, `s3`,
 * `gcs` or `hdfs`. Every sink requires `topics` and `group`. The keys are the same as in a sink's
 * configuration file, and are listed in docs/reference/sinks.md.
 */
export type SinkConfig = {
  [Name in KindName]: {
    /** The type of store to write to. */
    readonly kind: Name;
  } & z.input<z.ZodObject<typeof commonKeys & KeysOf<Name>>>;
}[KindName];
