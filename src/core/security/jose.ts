/** The parts of `jose` that are loaded on demand. A dynamic import of the package would keep all of it in a user's bundle. */

export { createRemoteJWKSet, decodeJwt, errors, flattenedVerify, jwtVerify } from 'jose';
