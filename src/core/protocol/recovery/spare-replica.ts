/** The warning that the controller, the admin client and the commands give for a topic that tolerates no failure. */

/** True if writes need every one of several replicas. A topic with a single replica promises no redundancy. */
export const lacksSpareReplica = (replicationFactor: number, minIsr: number): boolean =>
  replicationFactor > 1 && minIsr >= replicationFactor;

export const NO_SPARE_REPLICA =
  'Writes with acks=all stop if one node fails, because min.insync.replicas requires all replicas; lower it or add replicas';
