import * as fc from 'fast-check';

/** Runs a property, and returns its outcome instead of throwing on a failure. */
export async function runDetails<Inputs>(
  property: fc.Property<Inputs>,
  options: NoInfer<fc.Parameters<Inputs>>,
): Promise<fc.RunDetails<Inputs>> {
  const { promise, resolve } = Promise.withResolvers<fc.RunDetails<Inputs>>();
  const plugins = [...(options.plugins ?? []), () => ({ onAllRunsComplete: resolve })];
  await fc.assert(property, { ...options, noDefaultPlugins: true, plugins });
  return await promise;
}
