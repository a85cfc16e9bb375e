import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { exportJWK, type GenerateKeyPairResult, generateKeyPair, SignJWT } from 'jose';

export const AUDIENCE = 'the cluster';

/** A local token issuer. It publishes its keys, and issues a token for any requested user. */
export class Issuer {
  readonly #server = createServer(async ({ method, headers: { authorization = '' } }, response) => {
    const [user = ''] = atob(authorization.replace('Basic ', '')).split(':');
    if (method === 'GET') this.timesAsked += 1;
    const told =
      method === 'GET'
        ? { keys: this.#published }
        : { access_token: await this.tokenFor(user), token_type: 'Bearer', expires_in: 3600 };
    response.setHeader('content-type', 'application/json').end(JSON.stringify(told));
  });
  #published: object[] = [];
  #key: { readonly id: string; readonly secret: GenerateKeyPairResult['privateKey'] } | undefined;
  timesAsked = 0;

  static async start(): Promise<Issuer> {
    const issuer = new Issuer();
    await new Promise<void>((resolve) => issuer.#server.listen(0, '127.0.0.1', resolve));
    await issuer.changeKey('first');
    return issuer;
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}/keys`;
  }

  /** Replaces the signing key. */
  async changeKey(id: string, { isPublished = true } = {}): Promise<void> {
    const { publicKey, privateKey: secret } = await generateKeyPair('ES256');
    this.#key = { id, secret };
    if (isPublished) this.#published = [{ ...(await exportJWK(publicKey)), kid: id, alg: 'ES256' }];
  }

  /** Makes a token for a user, valid for an hour. `claims` replace the usual ones. */
  tokenFor(user: string, claims: object = {}): Promise<string> {
    if (!this.#key) throw new Error('start the issuer first');
    const seconds = Math.floor(Date.now() / 1000);
    const usual = { sub: user, aud: AUDIENCE, iss: 'the issuer', iat: seconds, exp: seconds + 3600 };
    return new SignJWT({ ...usual, ...claims })
      .setProtectedHeader({ alg: 'ES256', kid: this.#key.id })
      .sign(this.#key.secret);
  }

  close(): void {
    this.#server.closeAllConnections();
    this.#server.close();
  }
}
