import { expect, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { brokerConfig } from '../../../src/core/server/config/broker-config.ts';
import { checkConfig, nodeConfig } from '../../../src/core/server/config/config-check.ts';
import { writtenConfig } from '../../../src/core/server/config/written-config.ts';
import { AgreedSettings } from '../../../src/core/server/membership/agreed-settings.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';

const SECRET = 'a secret of the nodes';
const configWith = (clusterSecret: string) => ({
  nodeId: 1,
  dataDir: 'data',
  voters: ['1@127.0.0.1:7001'],
  security: { clusterSecret },
});

test('no command, API or error message reveals the cluster secret', () => {
  const config = nodeConfig(configWith(SECRET));
  expect(new Map(writtenConfig(config)).get('security.clusterSecret')).toBe('(hidden)');
  const others = nodeConfig({
    ...configWith(''),
    security: { clusterSecret: 'a new secret of the nodes', acceptedClusterSecrets: [SECRET] },
  });
  expect(JSON.stringify(writtenConfig(others))).not.toContain(SECRET);
  const settings = new AgreedSettings({
    config,
    logger: silentLogger,
    meter: undefined,
    incarnationId: '',
    image: () => EMPTY_IMAGE,
  });
  expect(JSON.stringify([brokerConfig(config, settings, undefined), settings.own])).not.toContain(SECRET);
  const complaint = JSON.stringify(checkConfig(configWith('too short')));
  expect(complaint).toContain('security.clusterSecret');
  expect(complaint).not.toContain('too short');
});
