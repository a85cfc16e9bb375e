import * as fc from 'fast-check';

/** Selects the node that a fault affects. It is resolved at injection time. */
export type Target =
  | { readonly who: 'leader'; readonly partition: number }
  | { readonly who: 'follower'; readonly partition: number }
  | { readonly who: 'controller' }
  | { readonly who: 'node'; readonly id: number };

/** The number of partitions of the main topic that faults can aim at. */
export const PARTITIONS = 3;
/** The number of nodes that vote in the quorum at the start. */
export const VOTERS = 3;

const node = fc.integer({ min: 1, max: VOTERS });
const partition = fc.integer({ min: 0, max: PARTITIONS - 1 });

export const anyNode = fc.record({ who: fc.constant('node' as const), id: node });
export const theController = fc.constant({ who: 'controller' as const });
export const aFollower = fc.record({ who: fc.constant('follower' as const), partition });
export const aLeader = fc.record({ who: fc.constant('leader' as const), partition });

export const aTarget: fc.Arbitrary<Target> = fc.oneof(
  { weight: 4, arbitrary: aLeader },
  { weight: 2, arbitrary: aFollower },
  { weight: 2, arbitrary: theController },
  { weight: 1, arbitrary: anyNode },
);

type Pair = readonly [number, number];
/** An ordered pair of voters. */
export const pair = fc.constantFrom<Pair>([1, 2], [2, 3], [1, 3], [2, 1], [3, 2], [3, 1]);

/** A data subdirectory: `raft` for the Raft log or `log` for the partition logs. */
export const aLog = fc.constantFrom('raft', 'log');
