import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../core/platform/process/package.ts';

const isCheckout = existsSync(join(packageRoot, 'src/cli'));

/** The program name shown in the help and error messages of `bin/cluster`. */
export const CLUSTER_NAME = isCheckout ? 'cluster' : 'odradek-cluster';
/** The command to suggest to the user: its path in a checkout, or its npm name in an installed package. */
export const CLUSTER_COMMAND = isCheckout ? 'bin/cluster' : 'npx odradek-cluster';
