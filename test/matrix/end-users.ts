/** The tokens and the key ACL with which pages read and write only their user's records. */
import { SignJWT } from 'jose';
import { entriesOf } from '../../src/client/admin/roles.ts';
import { OdradekLive } from '../../src/client/live/node.ts';
import { SECURITY } from './events/acls.ts';
import type { Site } from './site.ts';

const SECRET = 't'.repeat(32);

export const END_USER_CONFIG = {
  security: { ...SECURITY, oauthBearer: { secret: SECRET, expectedAudience: ['odradek'] } },
};

export const grantOwnKeys = ({ admin }: Site, topics: readonly string[], writable = false) =>
  admin.createAcls(topics.flatMap((name) => entriesOf('User:*', { role: 'end-users', name, writable })));

/** Returns the client of a user's page, which closes with the process. */
export function openPage(site: Site, sub: string): OdradekLive {
  const token = () =>
    new SignJWT({ sub, aud: 'odradek' })
      .setProtectedHeader({ alg: 'HS256' })
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(Buffer.from(SECRET));
  const page = new OdradekLive({ edition: 2027, bootstrap: site.bootstrap, sasl: { token } });
  site.onClose(() => page.close());
  return page;
}
