import { bytesOf } from '../protocol/access/scram.ts';

/** The SASL mechanism in which a client presents a signed token (KIP-255). */
export const BEARER = 'OAUTHBEARER';
/** Terminates each part of an OAUTHBEARER message. */
export const SEPARATOR = '\u0001';

/**
 * Builds the OAUTHBEARER client message (RFC 7628 section 3.1) from the value of an HTTP `Authorization`
 * header.
 */
export const bearerMessage = (authorization: string): Uint8Array =>
  bytesOf(['n,,', `auth=${authorization}`, '', ''].join(SEPARATOR));

/** Yields the client's message. It calls `token` for each authentication, because tokens are short-lived. */
export async function* tokenMessages(
  token: () => Promise<string> | string,
): AsyncGenerator<Uint8Array, void, Uint8Array> {
  yield bearerMessage(`Bearer ${await token()}`);
}
