/** The reasons why a node does not start, or exits. An operator has to act on all of them but `STOPPED`. */
export type RaftErrorCode =
  /** The metadata log is corrupt in a way that a crash cannot explain. */
  | 'RAFT_LOG_CORRUPT'
  /** A peer's message contradicts this node's state, for example because a disk has lost synced writes. */
  | 'RAFT_DIVERGED'
  /** This node has a cluster id, but its metadata log is missing. */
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

/** Builds the error for a node whose protocol version is below the cluster's feature level. */
export function tooOld(catalogueVersion: number): RaftError {
  return new RaftError(
    'CATALOGUE_TOO_OLD',
    `the cluster's feature level is higher than ${catalogueVersion}, the highest that this node supports; ` +
      'upgrade it, or raise catalogueVersion in its config',
  );
}
