/** Gives the hooks the names and types of a declared application. A page imports only the application's type. */

import type { Declared, Json, Named, NameOf } from '../../core/client/declared.ts';
import {
  type JobView,
  type SubscriptionView,
  type TableView,
  type UseSubscriptionOptions,
  type UseTableOptions,
  useJob,
  useSubscription,
  useTable,
} from './hooks.ts';

/** The hooks for the resources `D`. A page has no schemas, so each value has its JSON type. */
export interface AppHooks<D extends Declared> {
  /** `useTable` for a compacted topic, a table or a view. */
  useTable<N extends NameOf<D, 'compacted' | 'table' | 'view'>>(
    name: N | null | undefined,
    options?: Omit<UseTableOptions, 'value'>,
  ): TableView<Json<Named<D, N>['value']>>;
  /** `useSubscription` for a topic, a table or a view. */
  useSubscription<N extends NameOf<D, 'topic' | 'compacted' | 'table' | 'view'>>(
    name: N | null | undefined,
    options?: Omit<UseSubscriptionOptions, 'key' | 'value'>,
  ): SubscriptionView<Json<Named<D, N>['value']>>;
  /** `useJob` for a queue. */
  useJob<N extends NameOf<D, 'queue'>>(
    queue: N,
    id: string | null | undefined,
  ): JobView<Json<Named<D, N>['result']>, Json<Named<D, N>['progress']>>;
}

/**
 * Returns the hooks with the types of an application. Only the resources with `endUsers` compile.
 *
 * ```ts
 * import type app from './app.ts';
 * const { useTable, useJob } = hooksOf<typeof app>();
 * ```
 */
export function hooksOf<A extends Record<'declared', Declared>>(): AppHooks<
  Exclude<A['declared'], Record<'endUsers', undefined>>
>;
/** Returns the hooks of an application that has a `prefix`. */
export function hooksOf<A extends Record<'declared', Declared>>(
  prefix: string | undefined,
): AppHooks<Exclude<A['declared'], Record<'endUsers', undefined>>>;
export function hooksOf(prefix = ''): AppHooks<Declared<'table' | 'queue'>> {
  return {
    useTable: (name, options) => useTable(name && prefix + name, options),
    useSubscription: (name, options) => useSubscription(name && prefix + name, options),
    useJob: (queue, id) => useJob(prefix + queue, id),
  };
}
