import { SCRAM_MECHANISMS } from '../../../protocol/access/scram.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { bytes, int8, int32, int64, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';

/** A credential is identified by the user name and Kafka's numeric SCRAM mechanism code. */
const key = { user: string(), mechanism: int8() };

const keys = { storedKey: bytes(), serverKey: bytes() };

const records = {
  ScramCredential: {
    id: 32,
    since: FEATURE_LEVEL.scramUsers,
    fields: struct({
      ...key,
      salt: bytes(),
      iterations: int32(),
      ...keys,
      /** A session lasts while its password's id exists. It is the index of a log entry, or 0 before its feature level. */
      passwordId: int64().sinceProtocol(FEATURE_LEVEL.sessions, { ignorable: true }).optional(),
      /** The old password during a rotation. It has the same salt, because SCRAM sends one before it sees a proof. */
      previous: struct({ ...keys, passwordId: int64() })
        .nullable()

        .sinceProtocol(FEATURE_LEVEL.sessions, { ignorable: true })
        .optional(),
    }),
  },
  RemoveScramCredential: { id: 33, since: FEATURE_LEVEL.scramUsers, fields: struct(key) },
};

export type ScramCredentialImage = FieldsOf<typeof records, 'ScramCredential'>;

/** Returns the key under which a SCRAM credential is stored in `image.scramCredentials`. */
export const credentialKey = ({ user, mechanism }: { readonly user: string; readonly mechanism: number }) =>
  `${mechanism} ${user}`;

/** Returns the valid passwords of a credential, the newest first. */
export const passwordsOf = (
  credential: ScramCredentialImage,
): [ScramCredentialImage, ...ScramCredentialImage[]] =>
  credential.previous ? [credential, { ...credential, ...credential.previous }] : [credential];

/** Returns a user's credentials, one for each mechanism that it can use. */
export const credentialsOf = (image: typeof scramCredentials.empty, user: string): ScramCredentialImage[] =>
  Object.values(SCRAM_MECHANISMS).flatMap(
    ({ number: mechanism }) => image.scramCredentials.get(credentialKey({ user, mechanism })) ?? [],
  );

/** The SCRAM credentials with which users authenticate. */
export const scramCredentials = section({
  empty: { scramCredentials: persistentMap() as PersistentMap<string, ScramCredentialImage> },
  records,
  apply: {
    ScramCredential: ({ scramCredentials }, { type, passwordId, previous, ...credential }) => ({
      scramCredentials: scramCredentials.set(credentialKey(credential), {
        ...credential,
        ...(passwordId && { passwordId }),
        ...(previous && { previous }),
      }),
    }),
    RemoveScramCredential: ({ scramCredentials }, removed) => ({
      scramCredentials: scramCredentials.delete(credentialKey(removed)),
    }),
  },
  *recordsOf({ scramCredentials }) {
    for (const [, credential] of inOrder(scramCredentials)) yield { type: 'ScramCredential', ...credential };
  },
});
