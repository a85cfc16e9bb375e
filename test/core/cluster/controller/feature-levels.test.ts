import { describe, expect, test } from 'vitest';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { METADATA_FORMAT } from '../../../../src/node/metadata.ts';
import { Harness } from './support/harness.ts';

describe('the feature level', () => {
  test('rises only when all brokers and voters support a newer version', async () => {
    const h = new Harness();
    h.voterIds = [1, 2, 3];
    await h.register(1, { catalogueVersion: 3 });
    await h.register(2, { catalogueVersion: 3 });
    await h.register(4, { catalogueVersion: 2 });
    expect(h.image.featureLevel).toBe(2);
    expect(h.shell.featureLevels()).toEqual({ level: 2, heldBackBy: [3, 4] });
    await h.register(4, { catalogueVersion: 3 });
    expect(h.shell.featureLevels()).toEqual({ level: 2, heldBackBy: [3] });
    await h.register(3, { catalogueVersion: 3 });
    expect(h.image.featureLevel).toBe(3);
    expect(h.shell.featureLevels()).toEqual({ level: 3, heldBackBy: [] });
  });

  test('is the current protocol version as soon as the first broker of a new cluster registers', async () => {
    const h = new Harness();
    await h.register(1);
    expect(h.image.featureLevel).toBe(PROTOCOL_VERSION);
  });

  test('may rise by more than one', async () => {
    const h = new Harness();
    await h.register(1, { catalogueVersion: 5 });
    expect(h.image.featureLevel).toBe(5);
  });

  test('is raised by a new controller from the versions in heartbeats', async () => {
    const h = new Harness();
    h.voterIds = [1, 2];
    const first = await h.start(1, { catalogueVersion: 3 });
    const second = await h.start(2, { catalogueVersion: 2 });
    h.depose();
    h.elect();
    expect(h.shell.featureLevels()).toEqual({ level: 2, heldBackBy: [] });
    await h.heartbeat({ ...first, catalogueVersion: 3 });
    expect(h.shell.featureLevels()).toEqual({ level: 2, heldBackBy: [2] });
    await h.heartbeat({ ...second, catalogueVersion: 3 });
    expect(h.image.featureLevel).toBe(3);
    const records = h.log.flatMap((payload) => METADATA_FORMAT.decode(payload));
    expect(records.filter(({ type }) => type === 'CatalogueLevel')).toEqual([
      { type: 'CatalogueLevel', level: 3 },
    ]);
  });

  test('never falls: an older broker is rejected with a remedy', async () => {
    const h = new Harness();
    const broker = await h.start(1, { catalogueVersion: 3 });
    const rejection = {
      code: 'UNSUPPORTED_VERSION',
      message: expect.stringContaining('upgrade it, or raise catalogueVersion in its config'),
    };
    await expect(h.register(2, { catalogueVersion: 2 })).rejects.toMatchObject(rejection);
    await expect(h.heartbeat({ ...broker, catalogueVersion: 2 })).rejects.toMatchObject(rejection);
    expect(h.image.featureLevel).toBe(3);
  });

  test('does not rise if the entry that raises it is never committed', async () => {
    const h = new Harness();
    h.autoCommit = false;
    h.register(1, { catalogueVersion: 3 }).catch(() => undefined);
    h.depose();
    h.elect();
    expect(h.image.featureLevel).toBe(2);
  });
});
