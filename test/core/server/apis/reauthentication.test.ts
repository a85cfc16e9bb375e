/** SASL session expiry (KIP-368): a client must re-authenticate on its connection or be disconnected. */

import { beforeEach, expect, test } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { nodeDigests } from '../../../../src/core/platform/crypto/digests.ts';
import { scramCredential } from '../../../../src/core/protocol/access/scram.ts';
import { ListGroups } from '../../../../src/core/protocol/messages/list-groups.ts';
import { ScramClient } from '../../../../src/core/security/scram-client.ts';
import { Authenticator } from '../../../../src/core/server/apis/auth/authenticator.ts';
import { brokerRoutes } from '../../../../src/core/server/apis/routes.ts';
import { RpcClient } from '../../../../src/core/transport/rpc/rpc-client.ts';
import { RpcServer } from '../../../../src/core/transport/rpc/rpc-server.ts';
import {
  type ClientAuthenticator,
  saslAuthenticator,
} from '../../../../src/core/transport/rpc/sasl-client.ts';
import { SERVED_APIS } from '../../../support/served-apis.ts';
import { resetWorld, world } from './support/fake-broker.ts';

const LIFETIME_MS = 10_000;
const PASSWORDS: Readonly<Record<string, string>> = { alice: 'wonderland', bob: 'builder' };

let sim: SimWorld;

beforeEach(async () => {
  resetWorld();
  sim = new SimWorld({ seed: 1 });
  const { network, clock, timers, random, logger } = sim.node('server').platform;
  const salt = random.bytes(16);
  const records = Object.entries(PASSWORDS).map(([user, password]) => {
    const { saltedPassword: _, ...credential } = scramCredential(nodeDigests, 'sha256', password, salt);
    return { type: 'ScramCredential', user, mechanism: 1, ...credential } as const;
  });
  world.image = world.image.apply(records, 2);
  const authenticator = new Authenticator({
    clusterSecrets: [],
    connectionsMaxReauthMs: LIFETIME_MS,
    random,
    clock,
    timers,
    logger: world.logger,
    image: () => world.image,
  });
  const server = new RpcServer({
    network,
    clock,
    timers,
    logger,
    routes: brokerRoutes({ ...world.context, authenticator }, SERVED_APIS),
  });
  await server.listen({ host: '0.0.0.0', port: 1 });
});

const logInAs = (username: string): ClientAuthenticator => {
  const { random } = sim.node('client').platform;
  const scram = new ScramClient({ username, password: PASSWORDS[username] ?? '' }, nodeDigests, random);
  return saslAuthenticator({ mechanism: 'SCRAM-SHA-256', messages: () => scram.messages() });
};

/** Sends one request per second, and returns the count of each outcome. */
async function callsWith(login: ClientAuthenticator) {
  const { network: dialer, clock, timers } = sim.node('client').platform;
  const seen = { answered: 0, failed: 0, connections: 0 };
  const client = new RpcClient({
    dialer,
    clock,
    timers,
    url: 'ws://server:1',
    clientId: 'client',
    login,
    onOpen: () => {
      seen.connections += 1;
    },
  });
  for (let second = 0; second < 35; second++) {
    client.call(ListGroups, { statesFilter: [], typesFilter: [] }).then(
      () => {
        seen.answered += 1;
      },
      () => {
        seen.failed += 1;
      },
    );
    await sim.run(sim.nowMs + 1000);
  }
  return seen;
}

test('the Odradek client re-authenticates in time and keeps its connection', async () => {
  const login = logInAs('alice');
  let authenticator = 0;
  const counted: ClientAuthenticator = (ask, serves) => {
    authenticator += 1;
    return login(ask, serves);
  };
  expect(await callsWith(counted)).toEqual({ answered: 35, failed: 0, connections: 1 });
  expect(authenticator).toBe(4);
});

test('a client that does not re-authenticate is disconnected on its next request', async () => {
  const login = logInAs('alice');
  const forgetful: ClientAuthenticator = async (ask, serves) => (await login(ask, serves)) * 0;
  expect(await callsWith(forgetful)).toEqual({ answered: 33, failed: 2, connections: 3 });
  const ends = world.logger.lines.filter(({ message }) => message === 'A SASL session has expired');
  expect(ends[0]?.fields).toMatchObject({ name: 'alice', clientId: 'client' });
});

test('a connection cannot re-authenticate as another user', async () => {
  const authenticator = ['alice', 'bob'].map(logInAs);
  const changing: ClientAuthenticator = (ask, serves) =>
    authenticator.shift()?.(ask, serves) ?? Promise.resolve(0);
  expect(await callsWith(changing)).toMatchObject({ failed: 1, connections: 2 });
  const failures = world.logger.lines.filter(({ message }) => message === 'Authentication failed');
  expect(failures).toMatchObject([
    { fields: { user: 'bob', reason: 'this connection is already authenticated as another user' } },
  ]);
});
