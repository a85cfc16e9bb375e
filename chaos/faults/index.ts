/**
 * Lists the simulator's faults. A run's seed determines how often each is injected
 * (`../plans/plan.ts`). `fault.ts` defines the interface, and `injector.ts` executes a plan.
 */
import { bitRot, lyingSync, misdirectedWrite } from './corruption.ts';
import {
  diskFull,
  failRead,
  failSync,
  failWrite,
  shortWrite,
  slowDisk,
  slowDisks,
  tornWrites,
  wipeDisk,
} from './disk.ts';
import type { FaultOf } from './fault.ts';
import { lastReplica } from './last-replica.ts';
import {
  brokenConnections,
  corruptNetwork,
  cut,
  cutClients,
  halfOpen,
  isolate,
  lateClients,
  lateRequests,
  lostMessages,
  reorderedMessages,
  repeatedMessages,
  ring,
  slowLink,
  slowNetwork,
  slowReader,
  splitClients,
} from './network.ts';
import { flakyStore, storeOutage } from './object-store.ts';
import { PARTIAL_FAULTS } from './partial.ts';
import {
  blackout,
  clockDrift,
  clockJump,
  kill,
  killClient,
  killTogether,
  pause,
  powerWhilePaused,
  slowCpu,
  stop,
  upgrade,
} from './process.ts';
import { recoverQuorum } from './quorum-recovery.ts';
import { replaceDisks } from './replace-disks.ts';
import { WRONG_NODE_FAULTS } from './wrong-node.ts';

export const FAULTS = [
  kill,
  stop,
  blackout,
  pause,
  isolate,
  cut,
  cutClients,
  slowNetwork,
  brokenConnections,
  lostMessages,
  repeatedMessages,
  reorderedMessages,
  failSync,
  slowDisk,
  clockJump,
  clockDrift,
  killClient,
  diskFull,
  failRead,
  failWrite,
  shortWrite,
  slowLink,
  halfOpen,
  slowReader,
  ring,
  splitClients,
  slowCpu,
  killTogether,
  powerWhilePaused,
  lastReplica,
  slowDisks,
  wipeDisk,
  bitRot,
  misdirectedWrite,
  lyingSync,
  tornWrites,
  corruptNetwork,
  upgrade,
  lateRequests,
  lateClients,
  replaceDisks,
  storeOutage,
  flakyStore,
  recoverQuorum,
  ...PARTIAL_FAULTS,
  ...WRONG_NODE_FAULTS,
] as const;

/** The faults that random plans use. Faults with weight 0 appear only with a feature or in specific scenarios. */
export const DRAWN_FAULTS = FAULTS.filter(({ weight }) => weight > 0);

export type Fault = FaultOf<(typeof FAULTS)[number]>;
