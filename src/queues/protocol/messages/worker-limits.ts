/** The limits of a node that can keep a member of a share group from getting records. */

import { string } from '../../../core/protocol/schema.ts';

const WORKER_LIMIT =
  /(?:limits\.|the server's )(shareSessionsMax|connections(?:PerAddress|PerPrincipal)?Max|groupMembersMax|groups(?:PerPrincipal)?Max|sharePartitions(?:PerGroup)?Max)\b/;

/** Returns the key under `limits` that an error message names. A refused connection has no code to tell it by. */
export const workerLimitIn = (message: string): string | undefined => WORKER_LIMIT.exec(message)?.[1];

/** The key of the limit that has recently rejected a member, or empty. */
export const exceededLimit = () => string().notInKafka().optional().sinceProtocol(23, { ignorable: true });
