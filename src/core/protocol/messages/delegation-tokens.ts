/** The APIs of delegation tokens (KIP-48). */

import { api, type Rejection } from '../api.ts';
import { array, bytes, int16, int32, int64, string, struct } from '../schema.ts';

const common = { since: 24, minVersion: 0, maxVersion: 0, access: [] } as const;

const principal = { principalType: string(), principalName: string() };
const requester = {
  tokenRequesterPrincipalType: string().since(3),
  tokenRequesterPrincipalName: string().since(3),
};

const expiry = {
  response: struct({ errorCode: int16(), expiryTimestampMs: int64(), throttleTimeMs: int32() }),
  errorResponse: (_: unknown, { code }: Rejection) => ({
    errorCode: code,
    expiryTimestampMs: -1,
    throttleTimeMs: 0,
  }),
};

export const CreateDelegationToken = api({
  ...common,
  key: 38,
  name: 'CreateDelegationToken',
  kafka: { versions: [1, 3], flexible: 2 },
  request: struct({
    ownerPrincipalType: string().nullable().since(3).default(''),
    ownerPrincipalName: string().nullable().since(3).default(''),
    renewers: array(struct(principal)),
    maxLifetimeMs: int64(),
  }),
  response: struct({
    errorCode: int16(),
    ...principal,
    ...requester,
    issueTimestampMs: int64(),
    expiryTimestampMs: int64(),
    maxTimestampMs: int64(),
    tokenId: string(),
    hmac: bytes(),
    throttleTimeMs: int32(),
  }),
  errorResponse: (_, { code }) => ({
    errorCode: code,
    principalType: '',
    principalName: '',
    tokenRequesterPrincipalType: '',
    tokenRequesterPrincipalName: '',
    issueTimestampMs: -1,
    expiryTimestampMs: -1,
    maxTimestampMs: -1,
    tokenId: '',
    hmac: new Uint8Array(0),
    throttleTimeMs: 0,
  }),
});

export const RenewDelegationToken = api({
  ...common,
  key: 39,
  name: 'RenewDelegationToken',
  kafka: { versions: [1, 2], flexible: 2 },
  request: struct({ hmac: bytes(), renewPeriodMs: int64() }),
  ...expiry,
});

export const ExpireDelegationToken = api({
  ...common,
  key: 40,
  name: 'ExpireDelegationToken',
  kafka: { versions: [1, 2], flexible: 2 },
  request: struct({ hmac: bytes(), expiryTimePeriodMs: int64() }),
  ...expiry,
});

export const DescribeDelegationToken = api({
  ...common,
  key: 41,
  name: 'DescribeDelegationToken',
  kafka: { versions: [1, 3], flexible: 2 },
  request: struct({ owners: array(struct(principal)).nullable() }),
  response: struct({
    errorCode: int16(),
    tokens: array(
      struct({
        ...principal,
        ...requester,
        issueTimestamp: int64(),
        expiryTimestamp: int64(),
        maxTimestamp: int64(),
        tokenId: string(),
        hmac: bytes(),
        renewers: array(struct(principal)),
      }),
    ),
    throttleTimeMs: int32(),
  }),
  errorResponse: (_, { code }) => ({ errorCode: code, tokens: [], throttleTimeMs: 0 }),
});
