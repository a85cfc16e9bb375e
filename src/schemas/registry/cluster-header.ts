/**
 * Every response of a node's registry names its cluster in this header. If a request has the header too, any other
 * cluster rejects it with `MISDIRECTED`, because the same schema id means something else there.
 */
export const CLUSTER_HEADER = 'odradek-cluster-id';
export const MISDIRECTED = 42101;
