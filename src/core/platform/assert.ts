import { registerTwin } from './process/twin-classes.ts';

/** A bug in this program. Code that retries other failures must not retry this one. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError';
}
registerTwin('InvariantError', InvariantError);

let last: InvariantError | undefined;

/** Returns the latest failure in this thread. Comparing two results shows a failure that some code has caught. */
export const lastFailedAssertion = (): InvariantError | undefined => last;

/**
 * Checks an invariant, in production too. Use it only for what a bug can violate, never for input, stored
 * data or timing.
 *
 * @param invariant states what must hold
 * @param values are added to the message, and formatted only on failure
 */
export function assert(holds: unknown, invariant: string, values?: object): asserts holds {
  if (holds) return;
  last = new InvariantError(`invariant violated: ${invariant}${values ? ` ${JSON.stringify(values)}` : ''}`);
  throw last;
}
