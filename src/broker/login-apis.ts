import { ERROR_CODE, KafkaError } from '../protocol/errors.ts';
import { AlterUserScramCredentials } from '../protocol/messages/alter-user-scram-credentials.ts';
import {
  DescribeUserScramCredentials,
  type DescribeUserScramCredentialsResponse,
} from '../protocol/messages/describe-user-scram-credentials.ts';
import { SaslAuthenticate } from '../protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../protocol/messages/sasl-handshake.ts';
import { passedOn } from './forward.ts';
import { serves } from './serves.ts';

export const saslHandshake = serves(SaslHandshake, ({ logins }, { mechanism }, from) => {
  const mechanisms = logins.offeredTo(from.caller);
  try {
    logins.begin(from, mechanism);
    return { errorCode: ERROR_CODE.NONE, mechanisms };
  } catch (error) {
    // The error response still lists the supported mechanisms.
    if (error instanceof KafkaError) return { errorCode: error.errorCode, mechanisms };
    throw error;
  }
});

export const saslAuthenticate = serves(SaslAuthenticate, async ({ logins }, { authBytes }, from) => {
  const { answer, sessionLifetimeMs } = await logins.next(from, authBytes);
  return { errorCode: ERROR_CODE.NONE, errorMessage: null, authBytes: answer, sessionLifetimeMs };
});

export const alterUserScramCredentials = passedOn(AlterUserScramCredentials);

type Described = DescribeUserScramCredentialsResponse['results'][number];

export const describeUserScramCredentials = serves(DescribeUserScramCredentials, (context, { users }) => {
  const found = new Map<string, Described['credentialInfos']>();
  for (const { user, mechanism, iterations } of context.image().scramCredentials.values())
    found.set(user, [...(found.get(user) ?? []), { mechanism, iterations }]);
  const names = users?.length ? users.map(({ name }) => name) : [...found.keys()].sort();
  const results = names.map((user): Described => {
    const credentialInfos = found.get(user);
    if (credentialInfos) return { user, errorCode: ERROR_CODE.NONE, errorMessage: null, credentialInfos };
    const errorMessage = `user ${JSON.stringify(user)} does not exist`;
    return { user, errorCode: ERROR_CODE.RESOURCE_NOT_FOUND, errorMessage, credentialInfos: [] };
  });
  return { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE, errorMessage: null, results };
});
