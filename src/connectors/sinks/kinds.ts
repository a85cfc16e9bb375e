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
