/** The entries of the controller's table of requests, and what a feature adds to the controller. */

import type { Sample } from '../../platform/ports.ts';
import type { Api } from '../../protocol/api.ts';
import type { MetadataImage } from '../metadata/image.ts';
import type { ControllerConfig } from './config.ts';
import type { Decision, Draft } from './draft.ts';
import type { Entropy, Topics } from './topics/topics.ts';

interface Traits {
  /** True for a change by a client, which a freeze can reject. Nodes and mirrors must go on in a frozen cluster. */
  readonly isFreezable?: boolean;
  /** True if the request stores a date from which something is revoked or deleted, so that the clocks must agree. */
  readonly isDated?: boolean;
  /** True if each element of the request's `topics` needs a new topic id. */
  readonly createsTopics?: boolean;
}

export interface Decider extends Traits {
  readonly key: number;
  decide(image: MetadataImage, request: unknown, entropy: Entropy): Decision<unknown>;
}

export function decider<Request, Response>(
  { key }: Api<Request, Response>,
  decide: (image: MetadataImage, request: Request, entropy: Entropy) => Decision<Response>,
  traits: Traits = {},
): Decider {
  return { key, decide, ...traits };
}

/** Proposes changes of its own at each tick. It lives for one Raft term. */
export interface Reviewer {
  review(image: MetadataImage): Draft;
}

export interface ControllerFeature {
  deciders?(config: ControllerConfig, topics: Topics): readonly Decider[];
  reviewer?(): Reviewer;
  /** Checks each freezable change. @throws KafkaError */
  checkChange?(draft: Draft, wallMs: number): void;
  /** Reports gauges while this node is the active controller. */
  sample?(image: MetadataImage, wallMs: number, sample: Sample): void;
}
