import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  DescribeUserScramCredentials,
  type DescribeUserScramCredentialsResponse,
} from '../../../protocol/messages/describe-user-scram-credentials.ts';
import { serves } from '../serves.ts';

type Described = DescribeUserScramCredentialsResponse['results'][number];

export const describeUserScramCredentials = serves(
  DescribeUserScramCredentials,
  async (context, { users }) => {
    if (users?.length) {
      const known = new Set(Array.from(context.image().scramCredentials.values(), ({ user }) => user));
      // Clients do not retry RESOURCE_NOT_FOUND.
      if (users.some(({ name }) => !known.has(name))) await context.catchUp.confirm();
    }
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
  },
);
