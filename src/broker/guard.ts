/** Authentication and authorization checks. Every API handler is wrapped by `authenticated` and `guarded`. */

import type { Rule } from '../protocol/access.ts';
import type { Api } from '../protocol/api.ts';
import { KafkaError } from '../protocol/errors.ts';
import { rejectionFor } from '../protocol/rejection.ts';
import type { Complete } from '../protocol/schema.ts';
import {
  type Admission,
  admit,
  DENIED,
  type Fields,
  type Judge,
  withoutHidden,
  withRejected,
} from '../security/admission.ts';
import type { Action } from './audit.ts';
import type { RequestContext } from './caller.ts';
import type { BrokerContext } from './context.ts';
import type { Handler } from './serves.ts';

/**
 * Wraps a handler with the access rules declared by its API. The handler receives only the authorized parts
 * of a request, and the other parts are rejected.
 */
export function guarded<Request, Response>(
  api: Api<Request, Response>,
  handler: Handler<Complete<Request>, Response>,
): Handler<Complete<Request>, Response> {
  const { access } = api;
  if (access === 'everybody') return handler;
  return (context, request, from) => {
    const judge = context.access.judgeOf(from);
    return judge
      ? answerAdmitted({ api, access, handler, judge }, context, request, from)
      : handler(context, request, from);
  };
}

/**
 * Rejects unauthenticated callers on listeners that require authentication. Access rules alone are not
 * enough: some only filter the response, and a request that names no resource violates none.
 */
export function authenticated<Request, Response>(
  { name, access }: Api<Request, Response>,
  handler: Handler<Complete<Request>, Response>,
): Handler<Complete<Request>, Response> {
  if (access === 'everybody') return handler;
  return (context, request, from) => {
    if (!context.access.mustAuthenticate(from)) return handler(context, request, from);
    const rule = access.find(({ when }) => when?.(request as never) ?? true);
    const { operation, on } = rule ?? { operation: 'describe', on: 'cluster' };
    const resourceType = on === 'config' ? 'cluster' : on;
    context.audit.denied(name, from, [{ operation, resourceType, resource: '*' }]);
    throw new KafkaError(
      DENIED[resourceType],
      'this listener requires authentication, by SASL or a client certificate',
    );
  };
}

interface Guarded<Request, Response> {
  readonly api: Api<Request, Response>;
  readonly access: readonly Rule[];
  readonly handler: Handler<Complete<Request>, Response>;
  readonly judge: Judge;
}

async function answerAdmitted<Request, Response>(
  { api, access, handler, judge }: Guarded<Request, Response>,
  context: BrokerContext,
  request: Complete<Request>,
  from: RequestContext,
): Promise<Response | undefined> {
  const denied: Action[] = [];
  let admission: Admission;
  try {
    admission = admit(access, request as Fields, judge, (operation, resourceType, resource) => {
      denied.push({ operation, resourceType, resource });
    });
  } finally {
    context.audit.denied(api.name, from, denied);
  }
  const { request: admitted, refused, isOver } = admission;
  const answer = isOver ? undefined : await handler(context, admitted as Complete<Request>, from);
  const refusals = refused.map((part) => rejectionFor(api, part.request as Request, part.error) as Fields);
  if (isOver) return refusals.reduce(withRejected) as Response;
  if (answer === undefined) return undefined;
  return refusals.reduce(withRejected, withoutHidden(access, answer as Fields, judge)) as Response;
}
