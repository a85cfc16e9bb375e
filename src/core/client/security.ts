/**
 * The code for SCRAM authentication and for managing users and ACLs. Most browser applications need neither,
 * so it is loaded on demand as one chunk.
 */

export { javascriptDigests } from '../platform/crypto/sha256.ts';
export { ScramClient } from '../security/scram-client.ts';
export { createAcls, deleteAcls, listAcls } from './admin/acls.ts';
export { deleteUser, listUsers, setPassword } from './admin/users.ts';
