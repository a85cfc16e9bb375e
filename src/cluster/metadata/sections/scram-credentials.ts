import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { bytes, int8, int32, string, struct } from '../../../protocol/schema.ts';
import { inOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, section } from '../section.ts';

/** A credential is identified by the user name and Kafka's numeric SCRAM mechanism code. */
const key = { user: string(), mechanism: int8() };

const records = {
  ScramCredential: {
    id: 32,
    since: FEATURE_LEVEL.scramUsers,
    fields: struct({ ...key, salt: bytes(), iterations: int32(), storedKey: bytes(), serverKey: bytes() }),
  },
  RemoveScramCredential: { id: 33, since: FEATURE_LEVEL.scramUsers, fields: struct(key) },
};

type ScramCredentialImage = FieldsOf<typeof records, 'ScramCredential'>;

/** Returns the key under which a SCRAM credential is stored in `image.scramCredentials`. */
export const credentialKey = ({ user, mechanism }: { readonly user: string; readonly mechanism: number }) =>
  `${mechanism} ${user}`;

/** The SCRAM credentials with which users authenticate. */
export const scramCredentials = section({
  empty: { scramCredentials: persistentMap() as PersistentMap<string, ScramCredentialImage> },
  records,
  apply: {
    ScramCredential: ({ scramCredentials }, { type, ...credential }) => ({
      scramCredentials: scramCredentials.set(credentialKey(credential), credential),
    }),
    RemoveScramCredential: ({ scramCredentials }, removed) => ({
      scramCredentials: scramCredentials.delete(credentialKey(removed)),
    }),
  },
  *recordsOf({ scramCredentials }) {
    for (const [, credential] of inOrder(scramCredentials)) yield { type: 'ScramCredential', ...credential };
  },
});
