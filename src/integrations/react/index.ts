/** The entry point `odradek/react`: hooks over the client of `odradek/live`. */

'use client';

export { type AppHooks, hooksOf } from './app-hooks.ts';
export {
  type JobView,
  type SubscriptionView,
  type TableView,
  type UseSubscriptionOptions,
  type UseTableOptions,
  useJob,
  useSubscription,
  useTable,
} from './hooks.ts';
export { OdradekProvider, type OdradekProviderProps, useOdradek } from './provider.ts';
export type { ReaderView } from './reader-store.ts';
