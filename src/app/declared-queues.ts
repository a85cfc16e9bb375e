/** Checks the children of a flow, which name their queues as text, against a declaration. */

import type { Odradek } from '../client/node.ts';
import { shown } from '../client/option-rules.ts';
import type { DeclaredQueues, Guard } from '../client/queue/guard.ts';
import { type Declaration, stepsOf } from './declaration.ts';
import { AppError } from './errors.ts';
import { clusterName, declaredName } from './prefix.ts';
import { storable, UNCHECKED } from './schema.ts';

export function declaredQueuesOf(
  declaration: Declaration,
  client: Odradek<2027>,
  guards: ReadonlyMap<string, Guard | undefined>,
): DeclaredQueues {
  const schemas = new Map(stepsOf(declaration, 'queue').map(({ name, options }) => [name, options.value]));
  return {
    nameOf(queue) {
      const name = clusterName(declaration, queue);
      if (schemas.has(name)) return name;
      const known = Array.from(schemas.keys(), (each) => declaredName(declaration, each));
      const problem = `A child of a flow names the queue ${shown(queue)}, which is not declared. Use one of ${known.join(', ')}, or pass client.queue(name) for a queue outside the application`;
      // Without its prefix, the name may be a queue of another environment.
      if (declaration.options.prefix) throw new AppError('INVALID_CONFIG', problem);
      client.internalCluster().warnOnce(problem);
      return queue;
    },
    checkOwner: (name) => guards.get(name)?.(),
    valueIn: (name, value) => storable(schemas.get(name) ?? UNCHECKED, value, `a job of ${name}`),
  };
}
