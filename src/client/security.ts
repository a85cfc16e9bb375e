/**
 * What it takes to log in, and to look after users and permissions. Most pages do neither, so this is loaded when it is
 * needed, as one piece.
 */

export { javascriptDigests } from '../platform/crypto/sha256.ts';
export { ScramClient } from '../security/scram-client.ts';
export { BEARER, tokenMessages } from '../security/token-client.ts';
export { saslLogin } from '../transport/login.ts';
export { createAcls, deleteAcls, listAcls } from './admin/acls.ts';
export { deleteUser, listUsers, setPassword } from './admin/users.ts';
