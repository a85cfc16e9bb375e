/**
 * Stream processing with windows, joins and exactly-once state: `import { streams } from 'odradek/streams'`.
 * @packageDocumentation
 */

export { bytes, json, string } from '../core/client/serde.ts';
export { StreamsApp, streams } from './app.ts';
export * from './dsl/index.ts';
export { type HttpQueriesOptions, httpQueries } from './queries/http.ts';
export { type KeyedRow, type KeyRange, StoreView } from './queries/store-view.ts';
export type { QueryChannel, QueryEndpoint, QueryHandler, QueryTransport } from './queries/transport.ts';
export { StreamsError } from './runtime/failures.ts';
export type { StreamsLimits, StreamsOptions } from './runtime/options.ts';
export type { StateStorage } from './runtime/storage.ts';
export { inMemory, type LmdbOptions, lmdb, type OnDiskOptions, onDisk } from './runtime/storages.ts';
export type {
  StreamsEvents,
  StreamsMetrics,
  StreamsState,
  TaskMetrics,
  ViewMetrics,
} from './runtime/telemetry.ts';
