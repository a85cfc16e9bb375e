import type { RequestContext } from './caller.ts';

type Caller = RequestContext['caller'];

const watched = new WeakMap<Caller, Map<unknown, () => void>>();

/**
 * Returns the callbacks to run when a connection closes. They are keyed so that they can be canceled, and
 * share one close listener per connection.
 */
export function onHangUp(caller: Caller): Map<unknown, () => void> {
  const known = watched.get(caller);
  if (known) return known;
  const actions = new Map<unknown, () => void>();
  watched.set(caller, actions);
  caller.onClose(() => {
    for (const act of actions.values()) act();
  });
  return actions;
}
