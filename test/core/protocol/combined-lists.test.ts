import { expect, test } from 'vitest';
import { encodeResponse } from '../../../src/core/protocol/encoding/codec.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { AlterUserScramCredentials } from '../../../src/core/protocol/messages/alter-user-scram-credentials.ts';
import { ARRAY_LENGTH_MAX } from '../../../src/core/protocol/schema.ts';

test('the response of AlterUserScramCredentials has room for the users of both lists', () => {
  const result = { user: 'a', errorCode: ERROR_CODE.NONE, errorMessage: null };
  const results = new Array(ARRAY_LENGTH_MAX + 1).fill(result);
  expect(() => encodeResponse(AlterUserScramCredentials, 1, { throttleTimeMs: 0, results })).not.toThrow();
});
