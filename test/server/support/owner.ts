/** The secret of a test cluster's nodes. */
const SECRET = 'known to the nodes alone';

/** The config of a cluster in which everybody logs in, and `admin` may do everything. */
export const security = {
  acls: true,
  loginRequired: true,
  clusterSecret: SECRET,
  superUsers: ['User:admin'],
};

/** The options of a client that has the secret, and so may do everything as well. */
export const owner = {
  sasl: { username: 'test', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' },
} as const;
