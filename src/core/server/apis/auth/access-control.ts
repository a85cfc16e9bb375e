/** Authorizes requests. `routes.ts` wraps every API handler with `authenticated` and `guarded`. */

import type { MetadataImage } from '../../../cluster/metadata/image.ts';
import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { isNamed } from '../../../cluster/metadata/sections/topics.ts';
import { boundedLogger } from '../../../platform/logging/bounded-logger.ts';
import { andThen, type MaybePromise } from '../../../platform/maybe-promise.ts';
import { silentMeter } from '../../../platform/metrics/silent-meter.ts';
import type { Clock, Logger, Meter } from '../../../platform/ports.ts';
import { canonicalAddress } from '../../../platform/text/address.ts';
import {
  NODE_TRANSACTION_PREFIX,
  type Operation,
  type Resource,
  type Rule,
} from '../../../protocol/access/access.ts';
import type { Denial } from '../../../protocol/access/denials.ts';
import type { AnyApi, Api } from '../../../protocol/api.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { rejectionFor } from '../../../protocol/errors/rejection.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import type { Complete } from '../../../protocol/schema.ts';
import {
  type Admission,
  type Authorizer,
  admit,
  DENIED,
  type Fields,
  type Rejected,
  withoutHidden,
  withRejected,
} from '../../../security/admission.ts';
import { denialMessage } from '../../../security/denial-message.ts';
import { hasKeys, type KeyScope, NO_KEYS, type ScopeProblem } from '../../../security/key-scope.ts';
import {
  KEYS_PER_PATTERN_MAX,
  type KeyPatternOptions,
  type PermissionOptions,
  Permissions,
  type Sender,
} from '../../../security/permissions.ts';
import {
  ANONYMOUS,
  NODE,
  type Principal,
  parsePrincipal,
  principalText,
} from '../../../security/principal.ts';
import { ADDER, RolePermissions, roleFor } from '../../../security/role-permissions.ts';
import type { Action, Audit } from '../logging/audit.ts';
import { BROKER_METRICS } from '../metrics.ts';
import { claimsToBePeer, type Handler, isPeer, type RequestContext } from '../request-context.ts';

export interface AccessControlOptions extends PermissionOptions {
  /** Whether ACLs are enforced. If false, clients may perform every operation. */
  readonly acls: boolean;
  /** Whether requests from unauthenticated clients are denied. */
  readonly loginRequired: boolean;
  /** Overrides `loginRequired` by listener name. */
  readonly loginRequiredAt?: ReadonlyMap<string, boolean>;
  /**
   * True if nodes authenticate to each other with the cluster secret or certificates. If false, a node is
   * recognized only by its client id, such as `node-3`.
   */
  readonly hasNodeCredentials: boolean;
  /**
   * If true, unauthenticated nodes are also accepted, so that credentials can be introduced in a rolling
   * restart.
   */
  readonly acceptUnprovenNodes: boolean;
  /** Set while a minority of other nodes denies more access. See `AccessControl.strictest`. */
  readonly strictest?: AccessControlOptions;
}

interface KeyPatternPorts {
  readonly keysPerPatternMax: number;
  readonly clock: Clock;
  readonly meter?: Meter | undefined;
}

/** Makes a pattern that grants less than it seems to visible to the operator. */
function problemReporter(logger: Logger, { clock, meter = silentMeter }: KeyPatternPorts) {
  const bounded = boundedLogger(logger, clock);
  return (principal: Principal, topic: string, { reason, message }: ScopeProblem) => {
    meter.counter(BROKER_METRICS.keyPatternProblems, reason).add();
    const fields = { principal: principalText(principal), topic, reason: message };
    bounded.warn(fields, `A key pattern cannot use a claim (${reason})`);
  };
}

type Client = Pick<RequestContext['caller'], 'principal' | 'remote'>;

const AUTHENTICATION_REQUIRED = 'this listener requires authentication, by SASL or a client certificate';

const DENIED_BY_MINORITY =
  'this request can destroy data, so the stricter security settings of another node apply (see odradek cluster describe)';

const DENY_ALL: Authorizer = {
  may: () => false,
  mayOnAnyTopic: () => false,
  topicName: () => undefined,
  topicsOfShareGroup: () => [],
};

/** Allows every operation except `clusterAction`, which is reserved for nodes. */
const ALLOW_CLIENT_OPERATIONS: Authorizer = {
  may: (operation) => operation !== 'clusterAction',
  mayOnAnyTopic: () => true,
  topicName: (topicId) => topicId,
  topicsOfShareGroup: () => [],
};

/** Authorizes callers against the ACLs in the cluster metadata. */
export class AccessControl {
  readonly #currentOptions: () => AccessControlOptions;
  readonly #image: () => MetadataImage;
  readonly #logger: Logger;
  readonly #createStrictest: () => AccessControl;
  #strictest: AccessControl | undefined;
  /** True for the instance that `strictest` creates. */
  #isForMinority = false;
  /** Connections already logged for using a node's client id without authenticating as a node. */
  readonly #impostors = new WeakSet<RequestContext['caller']>();
  /** The last result of `endUserOf` for each caller, and what it was derived from. */
  readonly #endUsers = new WeakMap<
    Client,
    { readonly permissions: Permissions; readonly principal: Principal; readonly user: string | undefined }
  >();
  readonly #keyPatterns: Omit<KeyPatternOptions, 'hasStructuredClaims'>;
  /** The permissions, and the metadata and options from which they were built. */
  #built:
    | (Pick<MetadataImage, 'acls' | 'featureLevel'> & {
        readonly options: AccessControlOptions;
        readonly permissions: Permissions;
      })
    | undefined;
  #roles:
    | {
        readonly acls: Permissions;
        readonly held: MetadataImage['roles'];
        readonly permissions: RolePermissions;
      }
    | undefined;
  /** The authorizer of each caller under the current permissions, and the principal that it was made for. */
  #authorizers = new WeakMap<
    Client,
    { readonly principal: Principal; readonly authorizer: Authorizer | undefined }
  >();

  /** @param options A function must return the same object until an option changes. */
  constructor(
    options: AccessControlOptions | (() => AccessControlOptions),
    image: () => MetadataImage,
    logger: Logger,
    ports?: KeyPatternPorts,
  ) {
    this.#logger = ports ? boundedLogger(logger, ports.clock) : logger;
    this.#currentOptions = typeof options === 'function' ? options : () => options;
    this.#image = image;
    this.#keyPatterns = ports
      ? { keysPerPatternMax: ports.keysPerPatternMax, onProblem: problemReporter(logger, ports) }
      : { keysPerPatternMax: KEYS_PER_PATTERN_MAX };
    this.#createStrictest = () => {
      const access = new AccessControl(() => this.#options.strictest ?? this.#options, image, logger, ports);
      access.#isForMinority = true;
      return access;
    };
  }

  /** Authorizes the requests that can destroy data. It is this instance unless a minority of other nodes denies more. */
  get strictest(): AccessControl {
    if (!this.#options.strictest) return this;
    this.#strictest ??= this.#createStrictest();
    return this.#strictest;
  }

  get #options(): AccessControlOptions {
    return this.#currentOptions();
  }

  get isEnabled(): boolean {
    return this.#options.acls;
  }

  get allowEveryoneIfNoAclFound(): boolean {
    return this.#options.allowEveryoneIfNoAclFound;
  }

  get superUsers(): readonly string[] {
    return this.#options.superUsers;
  }

  /**
   * Returns whether a proxy's statement of its client's identity is trusted. If ACLs or authentication are
   * enabled, only authenticated nodes are trusted.
   */
  isTrustedProxy({ type }: Principal): boolean {
    const { acls, loginRequired, loginRequiredAt } = this.#options;
    const required = [loginRequired, ...(loginRequiredAt?.values() ?? [])];
    return type === NODE || !(acls || required.includes(true));
  }

  /** Checks a single permission, for HTTP requests and for reporting a caller's authorized operations. */
  may(from: RequestContext, operation: Operation, resource: Resource, name: string): boolean {
    return this.authorizerFor(from)?.may(operation, resource, name) ?? true;
  }

  /** Returns the message for a caller that lacks a permission. `name` must be one that the caller knows. */
  explain(
    from: Pick<RequestContext, 'caller' | 'clientId'>,
    operation: Operation,
    resource: Resource,
    name: string | undefined,
    detail?: string,
  ): string {
    const prefix = this.#isForMinority ? `${DENIED_BY_MINORITY}: ` : '';
    if (this.#isDisputed(from)) return `${prefix}that node rejects this token, or limits it to an end user`;
    if (this.mustAuthenticate(from)) return prefix + AUTHENTICATION_REQUIRED;
    const [permissions, sender] = [this.#current(), senderOf(from)];
    const scope = name === undefined ? undefined : permissions.keyScope(sender, operation, resource, name);
    const isForbidden = name !== undefined && permissions.isForbidden(sender, operation, resource, name);
    const cause = isForbidden ? 'deny' : scope && hasKeys(scope) ? 'keys' : undefined;
    const message = denialMessage({
      principal: principalText(sender.principal),
      operation,
      resource,
      name,
      cause,
      isEndUser: sender.principal.isEndUser,
      detail,
    });
    return prefix + message;
  }

  /** Returns the keys of a topic that the caller may read or write, or undefined if it may use all of them. */
  keyScope(
    from: RequestContext,
    operation: 'read' | 'write' | 'describe',
    topic: string,
  ): KeyScope | undefined {
    if (this.mustAuthenticate(from)) return NO_KEYS;
    if (!this.#options.acls || this.#isNode(from)) return undefined;
    return this.#current().keyScope(senderOf(from), operation, 'topic', topic);
  }

  /**
   * Returns the name under which `EndUserLimiter` counts the caller if it is an end user, and undefined for a
   * service or a node. Anonymous end users are told apart by address.
   */
  endUserOf(from: Pick<RequestContext, 'caller' | 'clientId'>): string | undefined {
    return isPeer(from) ? undefined : this.endUserOfClient(from.caller);
  }

  /** Whether any ACL is for end users. */
  get hasEndUsers(): boolean {
    return this.#options.acls && this.#current().hasEndUsers;
  }

  /** Like `endUserOf`, for a caller whose client id does not count. */
  endUserOfClient(caller: Client): string | undefined {
    const { principal } = caller;
    if (!this.#options.acls || principal.type === NODE) return undefined;
    const permissions = this.#current();
    const known = this.#endUsers.get(caller);
    if (known?.permissions === permissions && known.principal === principal) return known.user;
    const sender = senderOf({ caller });
    const name = principalText(principal) + (principal === ANONYMOUS ? `@${sender.host}` : '');
    const user = permissions.isEndUser(sender) ? name : undefined;
    this.#endUsers.set(caller, { permissions, principal, user });
    return user;
  }

  /** Returns whether the caller has no permission to write all keys of any topic. */
  writesOnlyByKey(from: RequestContext): boolean {
    if (!this.#options.acls || this.#isNode(from)) return false;
    const sender = senderOf(from);
    return (
      !this.#current().mayOnAny(sender, 'write', 'topic', false) &&
      !this.#currentRoles().mayOnAnyTopic(ADDER, sender, 'write')
    );
  }

  /** Returns whether a stored principal, such as that of a group member, may describe a topic. */
  canDescribeTopic(principal: string, host: string, topic: string): boolean {
    const parsed = parsePrincipal(principal);
    if (!this.#options.acls || parsed.type === NODE) return true;
    return this.#current().may(
      { principal: parsed, host: canonicalAddress(host) },
      'describe',
      'topic',
      topic,
    );
  }

  /** Returns whether the caller is anonymous on a listener that requires authentication, or its token does not count. */
  mustAuthenticate(from: Pick<RequestContext, 'caller' | 'clientId'>): boolean {
    if (this.#isDisputed(from)) return true;
    const { loginRequired, loginRequiredAt } = this.#options;
    const { principal, listener } = from.caller;
    return (
      principal === ANONYMOUS && (loginRequiredAt?.get(listener) ?? loginRequired) && !this.#isNode(from)
    );
  }

  /** Returns the authorizer for a caller, or undefined if the caller is unrestricted. */
  authorizerFor(from: RequestContext): Authorizer | undefined {
    if (this.#isNode(from)) return undefined;
    const { acls, hasNodeCredentials } = this.#options;
    if (this.mustAuthenticate(from)) return DENY_ALL;
    if (!acls) return hasNodeCredentials ? ALLOW_CLIENT_OPERATIONS : undefined;
    const permissions = this.#current();
    const { caller, clientId } = from;
    const known = this.#authorizers.get(caller);
    if (known?.principal === caller.principal) return known.authorizer;
    // `from` itself would keep its request in memory.
    const authorizer = this.#authorizerOf({ caller, clientId }, permissions);
    this.#authorizers.set(caller, { principal: caller.principal, authorizer });
    return authorizer;
  }

  /** Like `authorizerFor`, but includes the caller's roles that permit the action of this request. */
  authorizerIn(api: Pick<AnyApi, 'name'>, request: Fields, from: RequestContext): Authorizer | undefined {
    const own = this.authorizerFor(from);
    if (!own || !this.#options.acls || own === DENY_ALL) return own;
    const roles = this.#currentRoles();
    const role = !roles.isEmpty && roleFor(api, request, this.#image());
    if (!role) return own;
    return {
      ...own,
      may: (operation, resource, name, orByKey) =>
        own.may(operation, resource, name, orByKey) ||
        roles.may(role, senderOf(from), operation, resource, name),
      mayOnAnyTopic: (operation) =>
        own.mayOnAnyTopic(operation) || roles.mayOnAnyTopic(role, senderOf(from), operation),
    };
  }

  /** True if only the role `adder` lets the caller write a topic. Its feature must then check the write. */
  onlyAdds(from: RequestContext, topic: string): boolean {
    if (!this.#options.acls) return false;
    const roles = this.#currentRoles();
    if (roles.isEmpty || this.mustAuthenticate(from) || this.may(from, 'write', 'topic', topic)) return false;
    return roles.may(ADDER, senderOf(from), 'write', 'topic', topic);
  }

  /** True if a deny entry for a topic applies to the caller. */
  isForbidden(from: RequestContext, operation: Operation, topic: string): boolean {
    return this.#current().isForbidden(senderOf(from), operation, 'topic', topic);
  }

  /** Identifies the caller's current permissions, for a request that may wait. Undefined if nothing restricts the caller. */
  stampOf(from: RequestContext): object | undefined {
    return this.#options.acls || this.mustAuthenticate(from) ? this.authorizerFor(from) : undefined;
  }

  /** Returns whether the caller may have lost a permission since `stampOf` returned `stamp`. */
  isOutdated(from: RequestContext, stamp: object | undefined): boolean {
    return this.stampOf(from) !== stamp;
  }

  #authorizerOf(
    from: Pick<RequestContext, 'caller' | 'clientId'>,
    permissions: Permissions,
  ): Authorizer | undefined {
    const sender = senderOf(from);
    if (permissions.isSuperUser(sender)) return undefined;
    return {
      may: rememberingGrants((operation, resource, name, orByKey) =>
        permissions.may(sender, operation, resource, name, orByKey),
      ),
      mayOnAnyTopic: (operation) => permissions.mayOnAny(sender, operation, 'topic'),
      explain: (...args) => this.explain(from, ...args),
      topicName: (topicId) => {
        const topic = resolveTopic(this.#image(), topicId, '');
        // The ACLs of a topic do not match its name while it is staged or hidden, so it must stay unknown.
        return topic && isNamed(topic) ? topic.name : undefined;
      },
      topicsOfShareGroup: (groupId) => {
        const image = this.#image();
        return Array.from(
          image.rules.sharedTopicsOf(image, groupId),
          (id) => image.topics.get(id)?.name ?? '',
        );
      },
    };
  }

  #isDisputed({ caller }: Pick<RequestContext, 'caller'>): boolean {
    return this.#isForMinority && caller.principal.isDisputed === true;
  }

  #isNode(from: Pick<RequestContext, 'caller' | 'clientId'>): boolean {
    if (from.caller.principal.type === NODE) return true;
    const { hasNodeCredentials, acceptUnprovenNodes } = this.#options;
    if (!claimsToBePeer(from)) return false;
    if (!hasNodeCredentials || acceptUnprovenNodes) return isPeer(from);
    const { caller, clientId } = from;
    if (!this.#impostors.has(caller)) {
      this.#impostors.add(caller);
      const fields = { clientId, remote: caller.remote, configKey: 'security.clusterSecret' };
      this.#logger.warn(fields, 'A caller uses the client id of a node but has not authenticated as one');
    }
    return false;
  }

  #currentRoles(): RolePermissions {
    const acls = this.#current();
    const image = this.#image();
    if (this.#roles?.acls !== acls || this.#roles.held !== image.roles)
      this.#roles = { acls, held: image.roles, permissions: new RolePermissions(image, acls) };
    return this.#roles.permissions;
  }

  #current(): Permissions {
    const { acls, featureLevel } = this.#image();
    const options = this.#options;
    if (
      this.#built?.acls !== acls ||
      this.#built.featureLevel !== featureLevel ||
      this.#built.options !== options
    ) {
      const hasStructuredClaims = featureLevel >= FEATURE_LEVEL.structuredClaims;
      const permissions = new Permissions(acls.values(), options, {
        ...this.#keyPatterns,
        hasStructuredClaims,
      });
      this.#built = { acls, featureLevel, options, permissions };
      this.#authorizers = new WeakMap();
    }
    return this.#built.permissions;
  }
}

const GRANTS_REMEMBERED_MAX = 8;
/** The length of the longest topic name. */
const REMEMBERED_NAME_CHARS_MAX = 249;

/** Remembers the last few permissions that `may` granted, since a connection keeps using the same resources. */
function rememberingGrants(may: Authorizer['may']): Authorizer['may'] {
  const grants: { operation: Operation; resource: Resource; name: string; orByKey: boolean }[] = [];
  let next = 0;
  return (operation, resource, name, orByKey = false) => {
    for (const grant of grants)
      if (
        grant.name === name &&
        grant.operation === operation &&
        grant.resource === resource &&
        grant.orByKey === orByKey
      )
        return true;
    if (!may(operation, resource, name, orByKey)) return false;
    if (name.length <= REMEMBERED_NAME_CHARS_MAX) {
      grants[next] = { operation, resource, name, orByKey };
      next = (next + 1) % GRANTS_REMEMBERED_MAX;
    }
    return true;
  };
}

/** Returns the caller's principal and its IP address without the port. */
const senderOf = ({ caller }: { readonly caller: Client }): Sender => ({
  principal: caller.principal,
  host: canonicalAddress(caller.remote.replace(/:\d+$/, '')),
});

/** The part of the broker's context that the wrappers below use. */
interface GuardContext {
  readonly access: AccessControl;
  readonly audit: Audit;
}

/**
 * Wraps a handler with the access rules declared by its API. The handler receives only the authorized parts
 * of a request, and the other parts are rejected.
 */
export function guarded<Context extends GuardContext, Request, Response>(
  api: Api<Request, Response>,
  unguarded: Handler<Context, Complete<Request>, Response>,
): Handler<Context, Complete<Request>, Response> {
  const { access } = api;
  if (access === 'everybody') return unguarded;
  const handler = reservingNodeTransactions(access, unguarded);
  return (context, request, from) => {
    const authorizer = context.access.authorizerIn(api, request as Fields, from);
    return authorizer
      ? handleAuthorized({ api, access, handler, authorizer }, context, request, from)
      : handler(context, request, from);
  };
}

/** The parts of an admitted request that are no longer permitted, and the missing permissions. */
export interface Revocation {
  readonly rejected: readonly Rejected[];
  readonly actions: readonly Action[];
}

/**
 * Authorizes a request again after a wait, because it must not return records that were produced after a revocation.
 * Returns undefined if all of it is still permitted. While the ACLs are unchanged, that costs one lookup.
 *
 * @param stamp The result of `AccessControl.stampOf` when the request was admitted
 */
export function revocationOf<Request>(
  api: Api<Request, unknown>,
  { access }: GuardContext,
  request: Complete<Request>,
  from: RequestContext,
  stamp: object | undefined,
): Revocation | undefined {
  return access.isOutdated(from, stamp) ? denialOf(api, { access }, request, from) : undefined;
}

/** Returns what the rules of an API would deny the caller, without an audit entry. Undefined if they admit the request. */
export function denialOf<Request>(
  { access: rules }: Api<Request, unknown>,
  { access }: Pick<GuardContext, 'access'>,
  request: Complete<Request>,
  from: RequestContext,
  authorizer: Authorizer | undefined = access.authorizerFor(from),
): Revocation | undefined {
  if (!authorizer || rules === 'everybody') return undefined;
  const actions: Action[] = [];
  try {
    const { rejected } = admit(rules, request as Fields, authorizer, (operation, resourceType, resource) => {
      actions.push({ operation, resourceType, resource });
    });
    return rejected.length > 0 ? { rejected, actions } : undefined;
  } catch (error) {
    if (!(error instanceof KafkaError)) throw error;
    return { rejected: [{ request: request as Fields, error }], actions };
  }
}

/** Keeps clients out of the transactions of nodes. No ACL grants them, and they are reserved without ACLs too. */
function reservingNodeTransactions<Context, Request, Response>(
  rules: readonly Rule[],
  handler: Handler<Context, Request, Response>,
): Handler<Context, Request, Response> {
  const field = rules.find(({ on, operation }) => on === 'transactionalId' && operation === 'write')?.named;
  if (field === undefined) return handler;
  return (context, request, from) => {
    const id = (request as Fields)[field];
    if (typeof id === 'string' && id.startsWith(NODE_TRANSACTION_PREFIX) && !isPeer(from))
      throw new KafkaError(
        DENIED.transactionalId,
        `transactional ids that start with ${NODE_TRANSACTION_PREFIX} are reserved for nodes`,
      );
    return handler(context, request, from);
  };
}

/**
 * Returns the check of a permission on topics or groups that only the handler can name, or undefined if the caller is
 * unrestricted. The API must declare the permission, with `isDeferred` or `isAllIfEmpty`.
 */
export function deferredPermission(
  { name, access }: AnyApi,
  operation: Operation,
  context: GuardContext,
  from: RequestContext,
  on: 'topic' | 'group' = 'topic',
): ((name: string) => boolean) | undefined {
  const isDeclared = (rule: Rule) =>
    rule.on === on && rule.operation === operation && (rule.isDeferred || rule.isAllIfEmpty);
  if (access === 'everybody' || !access.some(isDeclared))
    throw new Error(`${name} does not declare that its handler checks ${operation} on ${on}s`);
  const authorizer = context.access.isEnabled ? context.access.authorizerFor(from) : undefined;
  return authorizer && ((resource) => authorizer.may(operation, on, resource));
}

/**
 * Rejects unauthenticated callers on listeners that require authentication. Denying them every permission
 * would not be enough: some APIs only filter their response, and a request that names no resource needs no
 * permission.
 */
export function authenticated<Context extends GuardContext, Request, Response>(
  { name, access }: Api<Request, Response>,
  handler: Handler<Context, Complete<Request>, Response>,
): Handler<Context, Complete<Request>, Response> {
  if (access === 'everybody') return handler;
  return (context, request, from) => {
    if (!context.access.mustAuthenticate(from)) return handler(context, request, from);
    const rule = access.find(({ when }) => when?.(request as never) ?? true);
    const { operation, on } = rule ?? { operation: 'describe', on: 'cluster' };
    const resourceType = on === 'config' ? 'cluster' : on;
    context.audit.denied(name, from, [{ operation, resourceType, resource: '*' }]);
    throw new KafkaError(
      DENIED[resourceType],
      context.access.explain(from, operation, resourceType, undefined),
    );
  };
}

interface Guarded<Context extends GuardContext, Request, Response> {
  readonly api: Api<Request, Response>;
  readonly access: readonly Rule[];
  readonly handler: Handler<Context, Complete<Request>, Response>;
  readonly authorizer: Authorizer;
}

function handleAuthorized<Context extends GuardContext, Request, Response>(
  { api, access, handler, authorizer }: Guarded<Context, Request, Response>,
  context: Context,
  request: Complete<Request>,
  from: RequestContext,
): MaybePromise<Response | undefined> {
  const denied: Action[] = [];
  let admission: Admission;
  try {
    admission = admit(access, request as Fields, authorizer, (operation, resourceType, resource) => {
      denied.push({ operation, resourceType, resource });
    });
  } finally {
    context.audit.denied(api.name, from, denied);
  }
  const { request: admitted, rejected, denials, isEmpty } = admission;
  const handled = isEmpty ? undefined : handler(context, admitted as Complete<Request>, from);
  if (!isEmpty && rejected.length === 0 && denials.length === 0 && !access.some(hidesResources))
    return handled;
  return andThen(handled, (response) => {
    const rejections = rejected.map(
      (part) => rejectionFor(api, part.request as Request, part.error) as Fields,
    );
    if (!isEmpty && response === undefined) return undefined;
    const whole = isEmpty
      ? rejections.reduce(withRejected)
      : rejections.reduce(withRejected, withoutHidden(access, response as Fields, authorizer));
    return withDenials(whole, denials) as Response;
  });
}

const hidesResources = ({ shown }: Rule): boolean => shown !== undefined;

/** Adds messages to a response, for the header of the WebSocket encoding. */
function withDenials<Response extends object>(response: Response, denials: readonly Denial[]): Response {
  if (denials.length === 0) return response;
  const { denials: earlier = [] } = response as { denials?: Denial[] };
  return { ...response, denials: [...earlier, ...denials] };
}
