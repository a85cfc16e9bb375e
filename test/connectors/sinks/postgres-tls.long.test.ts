/** Checks that each `sslmode` behaves as in psql, by running psql for every case. */
import { chownSync, statSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { makeCertificate } from '../../../src/cli/cluster/certificates.ts';
import { hasPostgres } from '../../counterparts/postgres.ts';
import { usePostgres } from './postgres-support.ts';

const MODES = ['', 'disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'];
const IS_ENCRYPTED = '(SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid())';

describe.skipIf(!hasPostgres)('sslmode', () => {
  const { sql, writer, url, psql } = usePostgres();

  /** `t` or `f` for a connection with or without TLS. */
  async function compare(query: string): Promise<string[]> {
    const outcomes = [];
    for (const mode of MODES) {
      const target = `${url()}?${[mode && `sslmode=${mode}`, query].filter(Boolean).join('&')}`;
      const [ours] = await writer({ url: target, table: 'seen' }).then(
        async (table) => [...(await table.write('{}')), ...(await sql('DELETE FROM seen RETURNING ssl'))],
        (error) => [/^(STORE_REFUSES|INVALID_CONFIG)$/.test(error.code) ? 'fails' : String(error)],
      );
      const [theirs] = await psql(`SELECT ${IS_ENCRYPTED}`, target).catch(() => ['fails']);
      expect(ours, target).toBe(theirs);
      outcomes.push(ours ?? '');
    }
    return outcomes;
  }

  test('has the meaning that it has in psql', async () => {
    await sql(`CREATE FUNCTION is_encrypted() RETURNS boolean LANGUAGE sql AS 'SELECT ${IS_ENCRYPTED}';
      CREATE TABLE seen (ssl boolean DEFAULT is_encrypted())`);
    expect(await compare('')).toEqual(['f', 'f', 'f', 'f', 'fails', 'fails', 'fails']);

    const [directory = ''] = await sql('SHOW data_directory');
    const [own, other] = [makeCertificate(directory, 'own'), makeCertificate(directory, 'other')];
    const { uid, gid } = statSync(directory);
    for (const file of [own.certFile, own.keyFile]) chownSync(file, uid, gid);
    const settings = { ssl_cert_file: own.certFile, ssl_key_file: own.keyFile, ssl: 'on' };
    for (const [name, value] of Object.entries(settings)) await sql(`ALTER SYSTEM SET ${name} = '${value}'`);
    await sql('SELECT pg_reload_conf()');
    await expect.poll(() => psql(`SELECT ${IS_ENCRYPTED}`, url())).toEqual(['t']);
    expect(await compare('')).toEqual(['t', 'f', 'f', 't', 't', 'fails', 'fails']);
    expect(await compare(`sslrootcert=${own.certFile}`)).toEqual(['t', 'f', 'f', 't', 't', 't', 't']);
    await compare(`sslrootcert=${other.certFile}`);

    await sql(
      `COPY (SELECT 'hostssl all all 127.0.0.1/32 trust') TO '${directory}/pg_hba.conf'; SELECT pg_reload_conf()`,
    );
    await expect.poll(() => psql('SELECT 1', `${url()}?sslmode=disable`).catch(() => 'fails')).toBe('fails');
    expect(await compare('')).toEqual(['t', 'fails', 't', 't', 't', 'fails', 'fails']);
  });
});
