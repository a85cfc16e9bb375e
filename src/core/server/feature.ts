/**
 * How a feature, such as queues, joins a node. The core never imports a feature: `CoreNode.open` takes them as a plain
 * argument. What a feature adds to the metadata is a `MetadataFeature`, because tools read metadata without a node.
 */

import type { ControllerFeature } from '../cluster/controller/deciders.ts';
import type { MetadataImage } from '../cluster/metadata/image.ts';
import type { Erasure } from '../platform/erasure.ts';
import type { LoggerName } from '../platform/logging/log-levels.ts';
import type { HttpRequest, HttpResponse, Platform } from '../platform/ports.ts';
import type { LogDirectory } from '../storage/log/log-directory.ts';
import type { ReplicaManager } from '../storage/replication/replica-manager.ts';
import type { HttpRouter } from '../transport/http/http-router.ts';
import type { RpcServer } from '../transport/rpc/rpc-server.ts';
import type { HttpAccess } from './apis/auth/http-access.ts';
import type { ClientThrottle } from './apis/client-quotas/throttle.ts';
import type { BrokerContext, FeatureContext } from './apis/context.ts';
import * as coreApis from './apis/handlers/index.ts';
import { produceWith } from './apis/handlers/produce.ts';
import type { MetadataCatchUp } from './apis/metadata-catch-up.ts';
import { admissionWith, type FeatureSteps } from './apis/produce-admission.ts';
import type { RequestContext } from './apis/request-context.ts';
import type { ServedApi } from './apis/serves.ts';
import type { NodeConfig } from './config/config.ts';
import type { ActiveController, FeatureCoordinator } from './membership/active-controller.ts';
import type { AgreedSettings } from './membership/agreed-settings.ts';
import type { BrokerLifecycle } from './membership/broker-lifecycle.ts';
import type { MetadataStore } from './membership/metadata-store.ts';
import type { NodeService } from './node-service.ts';
import type { LogHolds } from './partitions/logs.ts';
import type { ReplicaRoles } from './partitions/replica-roles.ts';
import type { ControllerLink } from './peers/controller-link.ts';
import type { NodeSender } from './peers/node-sender.ts';

export interface Feature {
  readonly apis?: readonly ServedApi[];
  readonly produceSteps?: FeatureSteps;
  readonly controller?: ControllerFeature;
  /** Creates the feature's parts of one node, before that node starts. It may use those of earlier features. */
  attach?(node: NodeParts): Attached;
}

/** Everything that distinguishes one kind of node from another. */
export interface Assembly {
  /** The metadata of an empty cluster, with the sections of the features. */
  readonly empty: MetadataImage;
  readonly features: readonly Feature[];
}

/** The parts of a node that its features use. */
export interface NodeParts {
  readonly config: NodeConfig;
  readonly settings: AgreedSettings;
  readonly platform: Platform;
  /** Returns the ports of the platform, with the logger of a component. */
  ports(component?: LoggerName): Pick<Platform, 'clock' | 'timers' | 'random' | 'crash' | 'logger'> & {
    readonly meter: Platform['meter'];
  };
  readonly store: MetadataStore;
  readonly logs: LogDirectory;
  readonly replicas: ReplicaManager;
  readonly erasure: Erasure | undefined;
  readonly active: ActiveController;
  readonly lifecycle: BrokerLifecycle;
  readonly link: ControllerLink;
  readonly sender: NodeSender;
  readonly catchUp: MetadataCatchUp;
  readonly context: BrokerContext;
  readonly throttle: ClientThrottle;
  readonly server: RpcServer;
  readonly http: HttpRouter;
  readonly httpAccess: HttpAccess;
}

/** A feature's parts of one node. */
export interface Attached {
  /** What the feature's handlers find in their context. */
  readonly context?: Partial<FeatureContext>;
  readonly coordinator?: FeatureCoordinator;
  /** These see new metadata as soon as the replicas have their new roles. */
  readonly replicaServices?: readonly NodeService[];
  /** These see new metadata once the sessions that it revokes have ended. */
  readonly clientServices?: readonly NodeService[];
  readonly logHolds?: LogHolds;
  readonly onAssigned?: ConstructorParameters<typeof ReplicaRoles>[0]['onAssigned'];
  /** Is called when a connection has completed a step of SASL authentication. */
  onAuthenticated?(from: RequestContext): void;
  /** Responds to an HTTP request on any WebSocket listener, or returns undefined if its path is not the feature's. */
  onHttp?(request: HttpRequest, listener: string): Promise<HttpResponse> | undefined;
  /** Is called at shutdown, when no request runs any more, and before the logs close. */
  closeFiles?(): Promise<void>;
}

/** Returns the APIs that a node with these features serves. */
export function servedApis(features: readonly Feature[]): ServedApi[] {
  const admit = admissionWith(features.flatMap(({ produceSteps }) => produceSteps ?? []));
  return [...Object.values(coreApis), produceWith(admit), ...features.flatMap(({ apis }) => apis ?? [])];
}
