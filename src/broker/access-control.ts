import type { MetadataImage } from '../metadata/image.ts';
import { topicAsked } from '../metadata/topic-asked.ts';
import type { Logger } from '../platform/ports.ts';
import { canonicalAddress } from '../platform/text/address.ts';
import type { Operation, Resource } from '../protocol/access.ts';
import type { Judge } from '../security/admission.ts';
import { type PermissionOptions, Permissions, type Sender } from '../security/permissions.ts';
import { ANONYMOUS, NODE, type Principal } from '../security/principal.ts';
import { claimsToBePeer, isPeer, type RequestContext } from './caller.ts';

export interface AccessControlOptions extends PermissionOptions {
  /** Without this, clients may do everything. */
  readonly acls: boolean;
  /** Clients that have not logged in may do nothing. */
  readonly loginRequired: boolean;
  /** The same for the clients of each listener, by its name. */
  readonly loginRequiredAt?: ReadonlyMap<string, boolean>;
  /** Nodes prove who they are, by a secret or by certificates. Otherwise they are known by their client ids. */
  readonly haveNodesProof: boolean;
  /** Nodes that do not prove it are let in as well, while one after the other gets its proof. */
  readonly acceptUnprovenNodes: boolean;
}

const NOTHING: Judge = { may: () => false, mayOnAnyTopic: () => false, topicName: () => undefined };

/** For clients that may do everything, but not pretend to be a node. */
const ALL_THAT_CLIENTS_DO: Judge = {
  may: (operation) => operation !== 'clusterAction',
  mayOnAnyTopic: () => true,
  topicName: (topicId) => topicId,
};

/** Knows what each caller may do, by the access control list of the metadata. */
export class AccessControl {
  readonly #options: AccessControlOptions;
  readonly #image: () => MetadataImage;
  readonly #logger: Logger;
  /** Callers that have been reported. */
  readonly #impostors = new WeakSet<RequestContext['caller']>();
  #permissions: Permissions;
  /** The list that `#permissions` is made of. */
  #acls: MetadataImage['acls'];

  constructor(options: AccessControlOptions, image: () => MetadataImage, logger: Logger) {
    this.#logger = logger;
    this.#options = options;
    this.#image = image;
    this.#acls = image().acls;
    this.#permissions = new Permissions(this.#acls.values(), options);
  }

  get isOn(): boolean {
    return this.#options.acls;
  }

  /** Where callers have rights of their own, only nodes that have proved themselves speak for them. */
  maySpeakForOthers({ type }: Principal): boolean {
    const { acls, loginRequired, loginRequiredAt } = this.#options;
    const logins = [loginRequired, ...(loginRequiredAt?.values() ?? [])];
    return type === NODE || !(acls || logins.includes(true));
  }

  /** Returns whether the caller may do that, for the few handlers that have to ask. */
  may(from: RequestContext, operation: Operation, resource: Resource, name: string): boolean {
    return this.judgeOf(from)?.may(operation, resource, name) ?? true;
  }

  /** Returns whether somebody who is not calling, but was known by this name, may know of a topic. */
  mayKnow(principal: string, host: string, topic: string): boolean {
    const [type = '', name = ''] = principal.split(/:(.*)/s);
    if (!this.#options.acls || type === NODE) return true;
    return this.#current().may(
      { principal: { type, name }, host: canonicalAddress(host) },
      'describe',
      'topic',
      topic,
    );
  }

  /** Returns whether the caller is anonymous on a listener that requires authentication. */
  mustAuthenticate(from: RequestContext): boolean {
    const { loginRequired, loginRequiredAt } = this.#options;
    const { principal, listener } = from.caller;
    return (
      principal === ANONYMOUS && (loginRequiredAt?.get(listener) ?? loginRequired) && !this.#isNode(from)
    );
  }

  /** Returns who answers for the rights of a caller; nobody for one who may do everything. */
  judgeOf(from: RequestContext): Judge | undefined {
    if (this.#isNode(from)) return undefined;
    const { acls, haveNodesProof } = this.#options;
    if (this.mustAuthenticate(from)) return NOTHING;
    if (!acls) return haveNodesProof ? ALL_THAT_CLIENTS_DO : undefined;
    const permissions = this.#current();
    const sender = senderOf(from);
    if (permissions.isSuperUser(sender)) return undefined;
    return {
      may: (operation, resource, name) => permissions.may(sender, operation, resource, name),
      mayOnAnyTopic: (operation) => permissions.mayOnAny(sender, operation, 'topic'),
      topicName: (topicId) => topicAsked(this.#image(), topicId, '')?.name,
    };
  }

  #isNode(from: RequestContext): boolean {
    if (from.caller.principal.type === NODE) return true;
    const { haveNodesProof, acceptUnprovenNodes } = this.#options;
    if (!claimsToBePeer(from)) return false;
    if (!haveNodesProof || acceptUnprovenNodes) return isPeer(from);
    const { caller, clientId } = from;
    if (!this.#impostors.has(caller)) {
      this.#impostors.add(caller);
      const fields = { clientId, remote: caller.remote, configKey: 'security.clusterSecret' };
      this.#logger.warn(fields, 'A caller says that it is a node, but does not prove it');
    }
    return false;
  }

  #current(): Permissions {
    const { acls } = this.#image();
    if (acls !== this.#acls) {
      this.#acls = acls;
      this.#permissions = new Permissions(acls.values(), this.#options);
    }
    return this.#permissions;
  }
}

/** The address without the port. */
const senderOf = ({ caller }: RequestContext): Sender => ({
  principal: caller.principal,
  host: canonicalAddress(caller.remote.replace(/:\d+$/, '')),
});
