/**
 * `odradek/testing` runs a real cluster inside a test process, using the nodes of `server/` and real sockets.
 * Each node runs in a `VirtualProcess`, so it can be killed or paused independently. This directory may
 * import `app/`, `connectors/sources/`, `client/`, `server/`, `transport/`, `cluster/metadata/`, `protocol/`, `platform/` and Node.js modules.
 *
 * Start reading at `start-cluster.ts`. Tests use the classes in `cluster.ts` and `cluster-node.ts`.
 */

export type { TestCluster } from './cluster.ts';
export type { ClusterNode, KillOptions, NodeState } from './cluster-node.ts';
export type { ClusterOptions } from './cluster-options.ts';
export { startApp, type TestApp, type TestAppOptions } from './start-app.ts';
export { startCluster } from './start-cluster.ts';
