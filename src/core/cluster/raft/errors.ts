import { registerTwin } from '../../platform/process/twin-classes.ts';

/** The reasons why a node does not start, or exits. An operator has to act on all of them but `STOPPED`. */
export type RaftErrorCode =
  /** The metadata log is corrupt in a way that a crash cannot explain. */
  | 'RAFT_LOG_CORRUPT'
  /** A peer's message contradicts this node's state, for example because a disk has lost synced writes. */
  | 'RAFT_DIVERGED'
  /** This node has a cluster id, but its metadata log is missing, and the other voters cannot replace it. */
  | 'RAFT_STATE_MISSING'
  /** The peers, or the files, belong to another cluster. */
  | 'FOREIGN_CLUSTER'
  /** `odradek quorum recover` has replaced the quorum that this node belongs to. */
  | 'QUORUM_SUPERSEDED'
  /** The metadata log or the cluster is at a higher feature level than this node supports. */
  | 'CATALOGUE_TOO_OLD'
  /** `stop()` was called before the start was complete. */
  | 'STOPPED';

export class RaftError extends Error {
  override readonly name = 'RaftError';
  readonly code: RaftErrorCode;
  constructor(code: RaftErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}
registerTwin('RaftError', RaftError);

/** The leader's log lacks entries that this node knows to be committed. */
export class CommitConflictError extends RaftError {
  constructor(finding: string) {
    super(
      'RAFT_DIVERGED',
      `${finding}. The quorum has elected a leader without this node, with the vote of a node whose disk had lost ` +
        'entries. This node has kept its files, and may have the only copy of topics and other metadata. To continue ' +
        'from this node\'s metadata, stop all nodes and run "odradek quorum recover" on this one. To continue from ' +
        "the cluster's metadata, move this node's data directory away and start the node with an empty one",
    );
  }
}
registerTwin('CommitConflictError', CommitConflictError);

/** Builds the error for a node whose protocol version is below the cluster's feature level. */
export function tooOld(catalogueVersion: number): RaftError {
  return new RaftError(
    'CATALOGUE_TOO_OLD',
    `the cluster's feature level is higher than ${catalogueVersion}, the highest that this node supports; ` +
      'upgrade it, or raise catalogueVersion in its config',
  );
}
