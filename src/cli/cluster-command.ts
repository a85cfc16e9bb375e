import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../platform/process/package.ts';

const isCheckout = existsSync(join(packageRoot, 'src/cli'));

/** The name that the usage and the errors of `bin/cluster` begin with. */
export const CLUSTER_NAME = isCheckout ? 'cluster' : 'odradek-cluster';
/** The same command as a person types it: in a checkout by its path, elsewhere as npm installed it. */
export const CLUSTER_COMMAND = isCheckout ? 'bin/cluster' : 'npx odradek-cluster';
