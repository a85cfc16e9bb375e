import { andThen, isPromise, type MaybePromise } from '../../core/platform/maybe-promise.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  LookupKeys,
  type LookupKeysRequest,
  type LookupKeysResponse,
} from '../../core/protocol/messages/lookup-keys.ts';
import { type KeyScope, scopeAdvice } from '../../core/security/key-scope.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { isPeer, type RequestContext } from '../../core/server/apis/request-context.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { keyText } from '../subscriptions/filter-index.ts';
import { checkLookup } from './lookup-request.ts';
import { permittedFilter } from './subscribe-request.ts';

/** Reads records by key, whichever nodes lead the partitions. */
export const lookupKeys = serves(LookupKeys, (context, request, from) => {
  // A forwarded request may contain the prefixes of ACLs, which have no length limit.
  checkLookup(isPeer(from) ? { ...request, keyPrefixes: [] } : request);
  return readPermitted(context, request, from);
});

function readPermitted(
  context: BrokerContext,
  request: LookupKeysRequest,
  from: RequestContext,
): MaybePromise<LookupKeysResponse> {
  const { access, audit, keyLookups } = context;
  const scope = access.keyScope(from, 'read', request.topic);
  const permitted = scope ? withinScope(request, scope) : request;
  if (!permitted) {
    audit.denied(LookupKeys.name, from, [
      { operation: 'read', resourceType: 'topic', resource: request.topic },
    ]);
    throw new KafkaError(
      'TOPIC_AUTHORIZATION_FAILED',
      access.explain(from, 'read', 'topic', request.topic, scopeAdvice(scope)),
    );
  }
  const serving = keyLookups.serve(permitted, from, scope !== undefined);
  const stamp = isPromise(serving) ? access.stampOf(from) : undefined;
  if (!stamp) return serving;
  // A lookup that has waited may have read records that were produced after a revocation.
  return andThen(serving, (response) => {
    const current = access.isOutdated(from, stamp) && access.keyScope(from, 'read', request.topic);
    const isPermitted = !current || (scope !== undefined && withinScope(permitted, current) === permitted);
    return isPermitted ? response : readPermitted(context, request, from);
  });
}

/** Returns the request if its keys are within the scope. A request without keys gets those of the scope. */
function withinScope(request: LookupKeysRequest, scope: KeyScope): LookupKeysRequest | undefined {
  const { keys, keyPrefixes } = request;
  const requested =
    keys.length + keyPrefixes.length === 0
      ? undefined
      : { keys: keys.map(keyText), prefixes: keyPrefixes.map(keyText) };
  const filter = permittedFilter(requested, scope);
  if (filter === 'denied' || filter === undefined) return undefined;
  return requested
    ? request
    : { ...request, keys: filter.keys.map(bytesOf), keyPrefixes: filter.prefixes.map(bytesOf) };
}

const bytesOf = (text: string): Uint8Array => Uint8Array.from(text, (character) => character.charCodeAt(0));
