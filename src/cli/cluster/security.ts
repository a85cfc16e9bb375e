import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { packageRoot } from '../../core/platform/process/package.ts';
import { makeCertificate } from './certificates.ts';

const ADMIN = 'admin';
const SECRET_BYTES = 24;
/** The file mode for secrets and client configs, which only the user who runs the cluster may read. */
const PRIVATE = { mode: 0o600 };

interface Secrets {
  readonly clusterSecret: string;
  readonly adminPassword: string;
  /** Signs the tokens of end users, if the cluster has an issuer. */
  readonly tokenSecret?: string;
}

/** The certificate, secrets and admin user of a local cluster, stored in the cluster's directory. */
export class ClusterSecurity {
  readonly certFile: string;
  readonly #keyFile: string;
  readonly #dir: string;
  readonly #issuer: string | undefined;
  readonly #secrets: Secrets;

  /**
   * Creates the certificate and secrets if they are missing.
   * @throws Error if `openssl` is not installed
   */
  constructor(dir: string, issuer?: string) {
    this.#issuer = issuer;
    this.#dir = resolve(dir);
    const { certFile, keyFile } = makeCertificate(this.#dir);
    this.certFile = certFile;
    this.#keyFile = keyFile;
    const file = join(this.#dir, 'secrets.json');
    if (!existsSync(file)) {
      const made = () => randomBytes(SECRET_BYTES).toString('base64url');
      const secrets = { clusterSecret: made(), adminPassword: made(), tokenSecret: issuer && made() };
      writeFileSync(file, JSON.stringify(secrets), PRIVATE);
    }
    this.#secrets = JSON.parse(readFileSync(file, 'utf8')) as Secrets;
  }

  /** Config overrides for every node, as `key=value` arguments of `--set`. */
  get settings(): string[] {
    const { certFile } = this;
    return [
      ...[`security.tls.certFile=${certFile}`, `security.tls.keyFile=${this.#keyFile}`],
      ...[`security.tls.caFile=${certFile}`, 'security.loginRequired=true', 'security.acls=true'],
      `security.superUsers=User:${ADMIN}`,
    ];
  }

  /** Secrets are passed in the environment, because other local users can read a command line. */
  get env(): Readonly<Record<string, string>> {
    const { clusterSecret, tokenSecret } = this.#secrets;
    const issuer = `ODRADEK_SECURITY_ISSUERS_${this.#issuer?.toUpperCase()}`;
    return {
      ODRADEK_SECURITY_CLUSTER_SECRET: clusterSecret,
      ...(tokenSecret && {
        [`${issuer}_SECRET`]: tokenSecret,
        [`${issuer}_EXPECTED_AUDIENCE`]: 'odradek',
        [`${issuer}_END_USERS_ONLY`]: 'true',
      }),
    };
  }

  /** Creates the admin super user on the first start. Later starts do not change the user or its password. */
  addAdmin(bootstrap: string): void {
    if (existsSync(this.#clientEnv)) return;
    // Create the user by running the CLI in a child process. The client must trust the cluster's self-signed
    // certificate through NODE_EXTRA_CA_CERTS, which Node.js reads only at process startup.
    const env = {
      ...process.env,
      ...this.env,
      ODRADEK_USER: '',
      ODRADEK_TOKEN: '',
      ODRADEK_TOKEN_FILE: '',
      NODE_EXTRA_CA_CERTS: this.certFile,
    };
    const command = [join(packageRoot, 'bin/odradek'), 'users', 'set', ADMIN, '--password-stdin'];
    const { status, stderr } = spawnSync(process.execPath, [...command, '--bootstrap', bootstrap], {
      env,
      encoding: 'utf8',
      input: `${this.#secrets.adminPassword}\n`,
    });
    if (status !== 0) throw new Error(`could not create the admin user: ${stderr}`);
  }

  get #clientEnv(): string {
    return join(this.#dir, 'client.env');
  }

  /** Writes config files for the Odradek CLI, kcat and the Java tools, and returns usage instructions. */
  writeClientConfigs(bootstrap: string, kafkaBootstrap: string): string {
    const { adminPassword, tokenSecret } = this.#secrets;
    const write = (name: string, lines: readonly string[]) => {
      const file = join(this.#dir, name);
      writeFileSync(file, `${lines.join('\n')}\n`, PRIVATE);
      return file;
    };
    const ours = write('client.env', [
      `export ODRADEK_BOOTSTRAP='${bootstrap}' NODE_EXTRA_CA_CERTS='${this.certFile}'`,
      `export ODRADEK_USER='${ADMIN}' ODRADEK_PASSWORD='${adminPassword}'`,
      ...(tokenSecret ? [`export TOKEN_SECRET='${tokenSecret}'`] : []),
    ]);
    const kcat = write('kcat.conf', [
      ...[`bootstrap.servers=${kafkaBootstrap}`, 'security.protocol=SASL_SSL'],
      ...[`ssl.ca.location=${this.certFile}`, 'sasl.mechanisms=SCRAM-SHA-256'],
      ...[`sasl.username=${ADMIN}`, `sasl.password=${adminPassword}`],
    ]);
    const login = 'org.apache.kafka.common.security.scram.ScramLoginModule required';
    const java = write('java.properties', [
      ...[`bootstrap.servers=${kafkaBootstrap}`, 'security.protocol=SASL_SSL'],
      ...['ssl.truststore.type=PEM', `ssl.truststore.location=${this.certFile}`],
      'sasl.mechanism=SCRAM-SHA-256',
      `sasl.jaas.config=${login} username="${ADMIN}" password="${adminPassword}";`,
    ]);
    return [
      `Clients authenticate as ${ADMIN} over TLS:`,
      `  . ${ours}; odradek topics list`,
      `  kcat -F ${kcat} -L`,
      `  kafka-topics.sh --bootstrap-server ${kafkaBootstrap} --command-config ${java} --list`,
    ].join('\n');
  }
}
