import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { backgroundPbkdf2, nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { nodeRandom } from '../../../src/core/platform/crypto/random.ts';
import { javascriptDigests } from '../../../src/core/platform/crypto/sha256.ts';
import {
  bytesOf,
  fromBase64,
  SALTED_PASSWORD,
  scramCredential,
  textOf,
  toBase64,
} from '../../../src/core/protocol/access/scram.ts';
import {
  type Authenticated,
  type Exchange,
  plainExchange,
  scramExchange,
} from '../../../src/core/security/mechanisms.ts';
import { type Login, ScramClient } from '../../../src/core/security/scram-client.ts';

const crypto = { digests: nodeDigests, random: nodeRandom };

const server = (password: string): Exchange => {
  const credential = scramCredential(nodeDigests, 'sha256', password, nodeRandom.bytes(16));
  const exchange = scramExchange('sha256', () => [credential], crypto);
  exchange.next();
  return exchange;
};

/** Runs a SCRAM exchange between a client and a server, and returns the authenticated user. */
function authenticate(login: Login, exchange: Exchange): string {
  const messages = new ScramClient(login, javascriptDigests, nodeRandom).messages();
  let sent = messages.next();
  for (;;) {
    const response = exchange.next(sent.value as Uint8Array);
    const { value } = response;
    sent = messages.next(response.done ? (value as Authenticated).response : (value as Uint8Array));
    if (response.done) {
      expect(sent.done).toBe(true);
      return (value as Authenticated).user;
    }
  }
}

describe('SCRAM', () => {
  test('matches the example in RFC 7677', () => {
    const random = { ...nodeRandom, bytes: () => fromBase64('rOprNGfwEbeRWgbNEkqO') };
    const login = { username: 'user', password: 'pencil' };
    const messages = new ScramClient(login, javascriptDigests, random).messages();
    expect(textOf(messages.next().value as Uint8Array)).toBe('n,,n=user,r=rOprNGfwEbeRWgbNEkqO');
    const nonce = 'rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0';
    const proof = messages.next(bytesOf(`r=${nonce},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`));
    expect(textOf(proof.value as Uint8Array)).toBe(
      `c=biws,r=${nonce},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`,
    );
    expect(messages.next(bytesOf('v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=')).done).toBe(true);
  });

  test('accepts only the correct password, with any characters in the username and password', async () => {
    const text = fc.string({ minLength: 1, maxLength: 20, unit: 'binary' });
    await fc.assert(
      fc.property(text, text, text, (username, password, other) => {
        expect(authenticate({ username, password }, server(password))).toBe(username);
        fc.pre(other !== password);
        expect(() => authenticate({ username, password: other }, server(password))).toThrow(
          expect.objectContaining({ code: 'SASL_AUTHENTICATION_FAILED', user: username }),
        );
      }),
      { numRuns: 8 },
    );
  });

  test('a client notices a server that does not know the password', () => {
    const messages = new ScramClient({ username: 'u', password: 'p' }, nodeDigests, nodeRandom).messages();
    const first = textOf(messages.next().value as Uint8Array);
    messages.next(bytesOf(`${first.slice(first.indexOf('r='))}x,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`));
    expect(() => messages.next(bytesOf('v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4='))).toThrow(
      'the server does not know the password',
    );
  });

  test('arbitrary input causes an authentication failure', async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), fc.uint8Array({ maxLength: 60 }), (first, last) => {
        const begun = [[bytesOf('n,,n=u,r=x'), last] as const, [first, last] as const];
        for (const messages of begun)
          expect(() => {
            const exchange = server('p');
            for (const message of messages) exchange.next(message);
          }).toThrow(expect.objectContaining({ code: 'SASL_AUTHENTICATION_FAILED' }));
      }),
      { numRuns: 30 },
    );
  });
});

test('a salted password replaces the password in PLAIN, until the password is set again', async () => {
  const newCredential = (password = 'secret') =>
    scramCredential(nodeDigests, 'sha256', password, nodeRandom.bytes(16));
  const credential = newCredential();
  const withPlain = async (password: string, stored = credential) => {
    const exchange = plainExchange(() => [{ ...stored, hash: 'sha256' }], nodeDigests, backgroundPbkdf2);
    void exchange.next();
    return (await exchange.next(bytesOf(`\0alice\0${password}`))).value;
  };
  const salted = SALTED_PASSWORD + toBase64(credential.saltedPassword);
  expect(await withPlain(salted)).toMatchObject({ user: 'alice' });
  expect(await withPlain(salted, newCredential(salted))).toMatchObject({ user: 'alice' });

  await expect(withPlain(salted, newCredential())).rejects.toThrow('invalid username or password');
  // What the nodes store is no substitute.
  for (const key of [credential.storedKey, credential.serverKey, new Uint8Array(0)])
    await expect(withPlain(SALTED_PASSWORD + toBase64(key))).rejects.toThrow('invalid username or password');
});

test('PLAIN checks the password and rejects impersonation', async () => {
  const credential = scramCredential(nodeDigests, 'sha512', 'secret', nodeRandom.bytes(16));
  const logInWith = (message: string) => {
    const exchange = plainExchange(() => [{ ...credential, hash: 'sha512' }], nodeDigests, backgroundPbkdf2);
    void exchange.next();
    return exchange.next(bytesOf(message));
  };
  expect((await logInWith('\0alice\0secret')).value).toMatchObject({ user: 'alice' });
  for (const message of [
    '\0alice\0wrong',
    'bob\0alice\0secret',
    '\0alice\0secret\0',
    '\0alice\0',
    'alice',
    '',
  ])
    await expect(logInWith(message)).rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' });
});
