import type { RaftCore } from './core.ts';
import type { Role } from './types.ts';

/** The state whose changes trigger `onChange`. */
export interface View {
  readonly role: Role;
  readonly leaderId: number | undefined;
  readonly epoch: number;
  readonly canPropose: boolean;
  /** True once an entry of this epoch is committed, which means that its leader is active. */
  readonly isDecided: boolean;
  readonly voterSetIndex: number;
  readonly areVotersCommitted: boolean;
}

export function viewOf({ state, canPropose }: RaftCore): View {
  const { role, leaderId, epoch, log, commitIndex } = state;
  const { voterSetIndex } = log;
  return {
    role,
    leaderId,
    epoch,
    canPropose,
    isDecided: log.epochAt(commitIndex) === epoch,
    voterSetIndex,
    areVotersCommitted: voterSetIndex <= commitIndex,
  };
}

/** Returns whether `view` still matches the core. It avoids allocation because it runs after every step. */
export function isSeenBy(view: View, { state, canPropose }: RaftCore): boolean {
  const { log, epoch, commitIndex } = state;
  const { voterSetIndex } = log;
  return (
    view.role === state.role &&
    view.leaderId === state.leaderId &&
    view.epoch === epoch &&
    view.canPropose === canPropose &&
    view.isDecided === (log.epochAt(commitIndex) === epoch) &&
    view.voterSetIndex === voterSetIndex &&
    view.areVotersCommitted === voterSetIndex <= commitIndex
  );
}
