/**
 * The option `prefix`. A declaration holds the names that its parts have in the cluster, so only the places where a
 * program names a part convert between those and the declared ones.
 */

import type { AppOptions } from './options.ts';

type Prefixed = { readonly options: Pick<AppOptions, 'prefix'> };
type AnyStep = { readonly kind: string; readonly name: string; readonly options: object };

/** The options of each kind of step that name other parts. */
const REFERENCES: Partial<Record<string, readonly string[]>> = {
  schedule: ['queue'],
  outbox: ['topics', 'queues'],
  sink: ['from', 'deadLetterTopic'],
};

/** Leaves anything but a name to the check that rejects it. */
export const clusterName = ({ options: { prefix = '' } }: Prefixed, declared: string): string =>
  typeof declared === 'string' && declared !== '' ? prefix + declared : declared;

export const declaredName = ({ options: { prefix = '' } }: Prefixed, name: string): string =>
  name.slice(prefix.length);

/** Returns a step with the names that it has in the cluster. A schedule's name is already local to its queue. */
export function prefixed<Step extends AnyStep>(declaration: Prefixed, step: Step): Step {
  if (!declaration.options.prefix) return step;
  const convert = (name: string) => clusterName(declaration, name);
  const options: Record<string, unknown> = { ...step.options };
  for (const key of REFERENCES[step.kind] ?? []) {
    const names = options[key] as string | string[] | undefined;
    if (names !== undefined) options[key] = Array.isArray(names) ? names.map(convert) : convert(names);
  }
  if (step.kind === 'table') options.table ??= step.name;
  const isNamed = step.kind !== 'schedule' && step.kind !== 'outbox';
  return { ...step, name: isNamed ? convert(step.name) : step.name, options };
}

export function prefixedOptions(options: AppOptions): AppOptions {
  const { name, database } = options;
  const source = typeof database === 'object' && database.sourceName;
  return {
    ...options,
    name: clusterName({ options }, name),
    ...(source && { database: { ...database, sourceName: clusterName({ options }, source) } }),
  };
}
