/** The secret of a test cluster's nodes. */
const SECRET = 'known to the nodes alone';

/** A security config that requires authentication and makes `admin` a super user. */
export const security = {
  acls: true,
  loginRequired: true,
  clusterSecret: SECRET,
  superUsers: ['User:admin'],
};

/** The options of a client that authenticates with the cluster secret, and so has full access. */
export const owner = {
  sasl: { username: 'test', password: SECRET, mechanism: 'ODRADEK-CLUSTER-SECRET' },
} as const;
