/** Handles AlterUserScramCredentials and RotatePassword. */

import { nodeDigests } from '../../../platform/crypto/digests.ts';
import { isEqual, SCRAM_ITERATIONS, SCRAM_MECHANISMS, scramKeys } from '../../../protocol/access/scram.ts';
import type { RequestOf } from '../../../protocol/api.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type {
  AlterUserScramCredentialsRequest,
  AlterUserScramCredentialsResponse,
} from '../../../protocol/messages/alter-user-scram-credentials.ts';
import { ROTATION_STEP, type RotatePassword } from '../../../protocol/messages/sessions.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import {
  credentialKey,
  credentialsOf,
  passwordsOf,
  type ScramCredentialImage,
} from '../../metadata/sections/scram-credentials.ts';
import { rightsOf } from '../../metadata/user-rights.ts';
import type { ControllerConfig } from '../config.ts';
import { type Decision, Draft } from '../draft.ts';
import { attempt, countBy, groupBy } from '../responses.ts';

const USER_CHARS_MAX = 255;
/** A credential has at least 64 bytes of keys, so no more than this fit into a Raft entry of 4 MiB. */
const UPSERTIONS_MAX = 65_536;
/** The audit log of the node that received the request names every user. */
const LOGGED_USERS_MAX = 100;
const LOGGED_REMOVALS_MAX = 100;

export type UserRules = Pick<ControllerConfig, 'endsReplacedSessions' | 'removesGrants'>;

type Deletion = AlterUserScramCredentialsRequest['deletions'][number];
type Upsertion = AlterUserScramCredentialsRequest['upsertions'][number];

/** As in Kafka, either all changes for a user are made or none of them is. */
export function alterScramUsers(
  image: MetadataImage,
  { deletions, upsertions }: AlterUserScramCredentialsRequest,
  rules: Partial<UserRules> = {},
): Decision<AlterUserScramCredentialsResponse> {
  if (upsertions.length > UPSERTIONS_MAX)
    throw new KafkaError(
      'RECORD_LIST_TOO_LARGE',
      `${upsertions.length} credentials do not fit into one metadata change; split the request`,
    );
  const draft = new Draft(image);
  const named = countBy([...deletions, ...upsertions].map(({ name, mechanism }) => `${mechanism} ${name}`));
  const [deletionsOf, upsertionsOf] = [groupBy(deletions, nameOf), groupBy(upsertions, nameOf)];
  const results = [...new Set([...deletionsOf.keys(), ...upsertionsOf.keys()])].map((user) => {
    const outcome = attempt(() => {
      const changes = [
        ...(deletionsOf.get(user) ?? []).map((each) => deletionOf(image, each)),
        ...(upsertionsOf.get(user) ?? []).map((each) =>
          credentialRecord(image, credentialOf(each), !rules.endsReplacedSessions),
        ),
      ];
      if (changes.some(({ mechanism }) => (named.get(`${mechanism} ${user}`) ?? 0) > 1))
        throw new KafkaError('DUPLICATE_RESOURCE');
      draft.pushAll(changes);
      if (draft.notes.length < LOGGED_USERS_MAX)
        draft.note({ user }, 'Changed the SCRAM credentials of a user');
    });
    return { user, ...outcome };
  });
  reviewUsers(
    draft,
    results.map(({ user }) => user),
    rules,
  );
  return { draft, reply: () => ({ throttleTimeMs: 0, results }) };
}

/** Removes or reports what outlives a change to these users: their rights, and the sessions of old passwords. */
function reviewUsers(draft: Draft, users: readonly string[], rules: Partial<UserRules>): void {
  const exists = (image: MetadataImage, user: string) => credentialsOf(image, user).length > 0;
  const rights = [
    ...rightsOf(
      draft.base,
      new Set(users.filter((user) => exists(draft.base, user) !== exists(draft.image, user))),
    ),
  ];
  const left = rights.filter(({ user }) => !exists(draft.image, user));
  const warn = (about: readonly { readonly user: string }[], message: string) => {
    if (about.length > 0)
      draft.note(
        { users: [...new Set(about.map(({ user }) => user))].slice(0, LOGGED_USERS_MAX) },
        message,
        'warn',
      );
  };
  warn(
    rights.filter(({ user }) => exists(draft.image, user)),
    'A new user has grants or quotas that existed before it',
  );
  if (!rules.removesGrants) warn(left, 'The grants and quotas of a removed user remain');
  else if (left.length > 0) {
    const removals = left.map(({ removal }) => removal);
    draft.pushAll(removals);
    draft.note(
      { count: removals.length, removals: removals.slice(0, LOGGED_REMOVALS_MAX) },
      'Removed the grants and quotas of a removed user',
    );
  }
  if (!rules.endsReplacedSessions || draft.base.featureLevel < FEATURE_LEVEL.sessions) {
    const set = draft.records.filter((record) => record.type === 'ScramCredential');
    warn(
      set.filter(({ user }) => exists(draft.base, user)),
      'The sessions of a replaced password stay open; ending them requires edition 2027 and feature level 24, or removing the user',
    );
  }
}

type Keys = Pick<ScramCredentialImage, 'storedKey' | 'serverKey'>;

/**
 * Returns the record that stores a credential. A password that is stored already keeps its id, and so its sessions.
 * With `keepsSessions`, a new password takes over the id of the one that it replaces.
 */
export function credentialRecord(
  image: MetadataImage,
  credential: Omit<ScramCredentialImage, 'previous'> & { readonly previous?: Keys | null | undefined },
  keepsSessions = false,
): RecordOf<'ScramCredential'> {
  const { passwordId: _, previous, ...fields } = credential;
  const record = { ...fields, type: 'ScramCredential' } as const;
  if (image.featureLevel < FEATURE_LEVEL.sessions) return record;
  const stored = image.scramCredentials.get(credentialKey(credential));
  const idOf = ({ storedKey }: Keys, newId: number) => {
    const known =
      stored &&
      (passwordsOf(stored).find((each) => isEqual(each.storedKey, storedKey)) ?? (keepsSessions && stored));
    return known ? (known.passwordId ?? 0) : newId;
  };
  const index = image.index + 1;
  return {
    ...record,
    passwordId: idOf(credential, index),
    // A restore or a standby can store two new passwords in one entry.
    ...(previous && {
      previous: {
        storedKey: previous.storedKey,
        serverKey: previous.serverKey,
        passwordId: idOf(previous, -index),
      },
    }),
  };
}

type Rotation = RequestOf<typeof RotatePassword>;

export function rotatePassword(
  image: MetadataImage,
  { user, step, hashes }: Rotation,
): Decision<{ isRotating: boolean }> {
  requireLevel(image, FEATURE_LEVEL.sessions, 'a second password requires');
  if (!Object.values<number>(ROTATION_STEP).includes(step))
    throw new KafkaError('INVALID_REQUEST', `there is no rotation step ${step}`);
  const credentials = credentialsOf(image, user);
  if (credentials.length === 0)
    throw new KafkaError('RESOURCE_NOT_FOUND', `user ${JSON.stringify(user)} does not exist`);
  const isRotating = step === ROTATION_STEP.add;
  if (!isRotating && !credentials.some(({ previous }) => previous))
    throw new KafkaError(
      'RESOURCE_NOT_FOUND',
      'the user has only one password; add another first, or remove the user',
    );
  const draft = new Draft(image);
  for (const stored of credentials) {
    const changed = isRotating
      ? withSecondPassword(stored, hashes)
      : { ...stored, ...(step === ROTATION_STEP.revokeNew && stored.previous), previous: null };
    draft.push(credentialRecord(image, changed));
  }
  draft.note({ user }, 'Changed the SCRAM credentials of a user');
  return { draft, reply: () => ({ isRotating }) };
}

function withSecondPassword(stored: ScramCredentialImage, hashes: Rotation['hashes']) {
  const hash = hashes.find(
    ({ mechanism, salt }) => mechanism === stored.mechanism && isEqual(salt, stored.salt),
  );
  if (!hash)
    throw new KafkaError('UNACCEPTABLE_CREDENTIAL', 'the password was replaced meanwhile; try again');
  const added = credentialOf({ ...hash, name: stored.user, iterations: stored.iterations });
  if (isEqual(added.storedKey, stored.storedKey)) return stored;
  if (stored.previous)
    throw new KafkaError(
      'DUPLICATE_RESOURCE',
      'the user has two passwords already; revoke one with "odradek users revoke"',
    );
  return { ...added, previous: stored };
}

const nameOf = ({ name }: { readonly name: string }): string => name;

function deletionOf(image: MetadataImage, { name: user, mechanism }: Deletion) {
  if (!image.scramCredentials.has(credentialKey({ user, mechanism })))
    throw new KafkaError('RESOURCE_NOT_FOUND', 'the user has no password for this mechanism');
  return { type: 'RemoveScramCredential' as const, user, mechanism };
}

/** Validates the public parts of a credential, and returns its mechanism. @throws KafkaError */
export function checkCredential({
  user,
  mechanism,
  iterations,
}: Pick<Upsertion, 'mechanism' | 'iterations'> & {
  readonly user: string;
}): (typeof SCRAM_MECHANISMS)[keyof typeof SCRAM_MECHANISMS] {
  const known = Object.values(SCRAM_MECHANISMS).find(({ number }) => number === mechanism);
  if (!known) throw new KafkaError('UNSUPPORTED_SASL_MECHANISM');
  if (user === '' || user.length > USER_CHARS_MAX)
    throw new KafkaError(
      'UNACCEPTABLE_CREDENTIAL',
      `a user name must have 1 to ${USER_CHARS_MAX} characters`,
    );
  const { min, max } = SCRAM_ITERATIONS;
  if (iterations < min || iterations > max)
    throw new KafkaError(
      'UNACCEPTABLE_CREDENTIAL',
      `iterations must be from ${min} to ${max}, not ${iterations}`,
    );
  return known;
}

function credentialOf({ name: user, mechanism, iterations, salt, saltedPassword }: Upsertion) {
  const known = checkCredential({ user, mechanism, iterations });
  if (salt.length === 0 || saltedPassword.length === 0)
    throw new KafkaError('UNACCEPTABLE_CREDENTIAL', 'the salt or the password is empty');
  const keys = scramKeys(nodeDigests, known.hash, saltedPassword);
  return { type: 'ScramCredential' as const, user, mechanism, salt, iterations, ...keys };
}
