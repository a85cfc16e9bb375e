/**
 * The APIs of console sessions. Like a delegation token of Kafka (KIP-48), a session is a temporary SCRAM credential
 * that authenticates as the principal that created it.
 */

import type { Digests } from '../../platform/ports.ts';
import { NODES_ONLY } from '../access/access.ts';
import { toBase64 } from '../access/scram.ts';
import { api } from '../api.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { array, bool, bytes, int8, int32, int64, string, struct } from '../schema.ts';

const common = { since: FEATURE_LEVEL.sessions, minVersion: 0, maxVersion: 0 } as const;

/** The stored state of a session. It can verify the session's password, but does not reveal it. */
export const consoleSessionFields = {
  /** The SCRAM user name, which is random. */
  username: string(255),
  /** Such as `User@staff:alice`. */
  principal: string(),
  /** A leading `!` marks a group to which only DENY entries apply. */
  groups: array(string()),
  /** The password with which the user logged in, and with which the session ends. Null for a token. */
  password: struct({ mechanism: int8(), id: int64(), storedKey: bytes() }).nullable(),
  /** When an operator had last ended the principal's sessions, or 0. A later time ends this session. */
  knownEndMs: int64(),
  createdAtMs: int64(),
  expiresAtMs: int64(),
  storedKey: bytes(),
  serverKey: bytes(),
};

/**
 * Derives the password of a session. A password login may be unencrypted, so both sides mix in the ServerKey of the
 * user's password, which is never sent. The seed is never stored, so the metadata does not reveal the result either.
 */
export const sessionPassword = ({ hmac }: Digests, seed: Uint8Array, serverKey?: Uint8Array): string =>
  toBase64(serverKey ? hmac('sha256', serverKey, seed) : seed);

/** Creates a session for a caller that has authenticated with a password or a token. */
export const CreateConsoleSession = api({
  ...common,
  key: 10210,
  name: 'CreateConsoleSession',
  access: 'everybody',
  request: struct({}),
  response: struct({
    throttleTimeMs: int32(),
    /** The name of the caller, for display. */
    name: string(),
    username: string(),
    seed: bytes(),
    /** The SCRAM parameters of the caller's password. They are empty and 0 for a token. */
    salt: bytes(),
    iterations: int32(),
  }),
});

/** Ends the session with which the caller has authenticated. */
export const EndConsoleSession = api({
  ...common,
  key: 10211,
  name: 'EndConsoleSession',
  access: 'everybody',
  request: struct({}),
  response: struct({ throttleTimeMs: int32() }),
});

/** Has the controller store or remove a session. */
export const AlterConsoleSessions = api({
  ...common,
  key: 10212,
  name: 'AlterConsoleSessions',
  access: NODES_ONLY,
  request: struct({
    added: struct(consoleSessionFields).nullable(),
    removed: string(255).nullable(),
    /** True if the user may alter the cluster, and so could end the sessions of others anyway. */
    isAdministrator: bool(),
  }),
  response: struct({ throttleTimeMs: int32() }),
});
