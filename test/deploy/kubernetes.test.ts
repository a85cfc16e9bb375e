import { X509Certificate } from 'node:crypto';
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { checkServerIdentity } from 'node:tls';
import { expect, test } from 'vitest';
import { parse, parseAllDocuments } from 'yaml';
import { z } from 'zod';
import { parseConfig } from '../../src/connectors/runtime/config-file.ts';
import { settingsOf } from '../../src/connectors/sources/settings.ts';
import { resolveConfig } from '../../src/core/server/config/config-sources.ts';
import { blocksOf, Workstation } from './secure-page.ts';
import { hasTool, imageEnvironment, lint, plant, readConfigFile, root } from './support.ts';

const files = readdirSync(join(root, 'config/kubernetes')).map((name) => `kubernetes/${name}`);
const SECURE = 'kubernetes-secure/statefulset.yaml';
const CONNECTOR = 'kubernetes-connector/deployment.yaml';
const noLinter = !hasTool('kubernetes-validate');
const linter = ['kubernetes-validate', '--strict', '--quiet'] as const;

test.skipIf(noLinter).each([...files, SECURE, CONNECTOR])(
  '%s is valid (needs kubernetes-validate)',
  async (file) => {
    expect(await lint(linter, file)).toEqual({ status: 0, output: '' });
    expect(await lint([...linter, '--kubernetes-version', '1.28'], file)).toMatchObject({ status: 0 });
  },
);

test.skipIf(noLinter).each([
  ['kubernetes/statefulset.yaml', plant('minReadySeconds: 5', 'minReadySeconds: soon')],
  ['kubernetes/statefulset.yaml', plant('livenessProbe:', 'livelinessProbe:')],
  [CONNECTOR, plant('maxSurge:', 'maxSurges:')],
  [SECURE, plant('secretName:', 'secret:')],
  ['kubernetes/services.yaml', plant('port: 7001', 'prot: 7001')],
  ['kubernetes/pod-disruption-budget.yaml', plant('policy/v1', 'policy/v1beta9')],
])('an error in %s is detected (needs kubernetes-validate)', async (file, error) => {
  expect(await lint(linter, file, error)).not.toEqual({ status: 0, output: '' });
});

const labels = z.record(z.string(), z.string());
const probe = z.object({ httpGet: z.object({ path: z.string(), port: z.string() }) });
const StatefulSet = z.object({
  spec: z.object({
    serviceName: z.string(),
    replicas: z.number(),
    podManagementPolicy: z.string(),
    selector: z.object({ matchLabels: labels }),
    template: z.object({
      metadata: z.object({ labels }),
      spec: z.object({
        enableServiceLinks: z.boolean(),
        terminationGracePeriodSeconds: z.number(),
        containers: z.tuple([
          z.object({
            ports: z.array(z.object({ name: z.string(), containerPort: z.number() })),
            env: z.array(z.object({ name: z.string(), value: z.string().optional() })),
            volumeMounts: z.array(z.object({ name: z.string(), mountPath: z.string() })),
            startupProbe: probe,
            readinessProbe: probe,
            livenessProbe: probe,
          }),
        ]),
      }),
    }),
    volumeClaimTemplates: z.array(z.object({ metadata: z.object({ name: z.string() }) })),
  }),
});
const Service = z.object({
  metadata: z.object({ name: z.string() }),
  spec: z.object({
    selector: labels,
    publishNotReadyAddresses: z.boolean().optional(),
    ports: z.array(z.object({ port: z.number(), targetPort: z.string() })),
  }),
});

const manifests = files.flatMap((file) =>
  parseAllDocuments(readConfigFile(file)).map((document): unknown => document.toJS()),
);
const ofKind = <T>(kind: string, shape: z.ZodType<T>): T[] =>
  manifests
    .filter((each) => z.object({ kind: z.literal(kind) }).safeParse(each).success)
    .map((each) => shape.parse(each));
const [set] = ofKind('StatefulSet', StatefulSet);
if (!set) throw new Error('there is no StatefulSet');
const { spec } = set;
const pod = spec.template.spec;
const [container] = pod.containers;

/** The environment that Kubernetes would give the pod with this index. */
function environmentOf(index: number, { env: variables } = container, namespace = 'logs') {
  const facts: Record<string, string> = {
    POD_NAME: `odradek-${index}`,
    POD_NAMESPACE: namespace,
    ODRADEK_NODE_ID: String(index),
    ODRADEK_SECURITY_CLUSTER_SECRET: 'the content of the Secret',
  };
  const env = imageEnvironment();
  for (const { name, value } of variables)
    env[name] = value?.replace(/\$\((\w+)\)/g, (_, fact) => env[fact] ?? '') ?? facts[name] ?? '';
  return env;
}

const configOf = (index: number) => resolveConfig({ env: environmentOf(index) }).config;

test('every pod gets a valid configuration, in which it is a voter by its own name', () => {
  for (let index = 0; index < spec.replicas; index++) {
    const { nodeId, advertisedHost, voters, port, healthPort, dataDir, kafka, topicDefaults } =
      configOf(index);
    expect(nodeId).toBe(index);
    expect(advertisedHost).toBe(`odradek-${index}.${spec.serviceName}.logs.svc`);
    expect(voters).toHaveLength(spec.replicas);
    expect(voters[index]).toEqual({ id: index, host: advertisedHost, port });
    expect(topicDefaults).toMatchObject({ replicationFactor: 3, minInsyncReplicas: 2 });
    expect(container.ports.map(({ containerPort }) => containerPort)).toEqual([port, kafka.port, healthPort]);
    expect(container.volumeMounts.map(({ mountPath }) => mountPath)).toContain(dataDir);
  }
});

test("a pod's rack is its zone if it has one, and its memory is reserved", () => {
  const [{ env, resources }] = parse(readConfigFile('kubernetes/statefulset.yaml')).spec.template.spec
    .containers;
  const fieldPath = "metadata.labels['topology.kubernetes.io/zone']";
  expect(env).toContainEqual({ name: 'ODRADEK_RACK', valueFrom: { fieldRef: { fieldPath } } });
  // Kubernetes gives the variable of a missing label an empty value.
  expect(environmentOf(0).ODRADEK_RACK).toBe('');
  expect([configOf(0).edition, configOf(0).rack]).toEqual([2027, undefined]);
  expect(resources.requests.memory).toBe(resources.limits.memory);
});

test('the grace period allows a controlled shutdown', () => {
  const { limits } = configOf(0);
  expect(pod.terminationGracePeriodSeconds * 1000).toBeGreaterThan(2 * limits.controlledShutdownTimeoutMs);
});

test('all references between the manifests resolve', () => {
  const services = ofKind('Service', Service);
  expect(spec.selector.matchLabels).toEqual(spec.template.metadata.labels);
  for (const service of services) {
    expect(service.spec.selector).toEqual(spec.template.metadata.labels);
    for (const { port, targetPort } of service.spec.ports)
      expect(container.ports).toContainEqual({ name: targetPort, containerPort: port });
  }
  for (const { httpGet } of [container.startupProbe, container.readinessProbe, container.livenessProbe])
    expect(container.ports).toContainEqual({ name: httpGet.port, containerPort: configOf(0).healthPort });
  const claims = spec.volumeClaimTemplates.map(({ metadata }) => metadata.name);
  expect(container.volumeMounts.map(({ name }) => name)).toEqual(claims);
  // Pods must start in parallel and resolve each other before they are ready, or the first would wait
  // forever.
  const own = services.find(({ metadata }) => metadata.name === spec.serviceName);
  expect(own?.spec.publishNotReadyAddresses).toBe(true);
  expect(spec.podManagementPolicy).toBe('Parallel');
  expect(pod.enableServiceLinks).toBe(false);
});

test("a connector has a valid config, the nodes' image and restrictions, and pods that no Service selects", () => {
  const [configMap, deployment, budget] = parseAllDocuments(readConfigFile(CONNECTOR)).map((each) =>
    each.toJS(),
  );
  const { metadata, spec: own } = deployment.spec.template;
  const [connector] = own.containers;
  const after = (flag: string) => connector.args[connector.args.indexOf(flag) + 1];
  const [[file, text] = []] = Object.entries<string>(configMap.data);
  const config = parseConfig(text ?? '', { DATABASE_URL: 'postgres://db/shop' });
  expect(settingsOf({ kind: connector.args[1], ...config }).name).toBe('shop');
  expect(own.volumes[0]).toEqual({
    name: connector.volumeMounts[0].name,
    configMap: { name: configMap.metadata.name },
  });
  expect(after('--config')).toBe(`${connector.volumeMounts[0].mountPath}/${file}`);
  for (const { httpGet } of [connector.startupProbe, connector.readinessProbe, connector.livenessProbe])
    expect(connector.ports).toEqual([{ name: httpGet.port, containerPort: Number(after('--metrics-port')) }]);
  // Only these two probes restart a container.
  expect([connector.startupProbe.httpGet.path, connector.livenessProbe.httpGet.path]).toEqual([
    '/healthz',
    '/healthz',
  ]);

  for (const each of [deployment, budget]) expect(each.spec.selector.matchLabels).toEqual(metadata.labels);
  expect(metadata.labels).not.toMatchObject(spec.selector.matchLabels);
  const node = parse(readConfigFile('kubernetes/statefulset.yaml')).spec.template.spec;
  const [{ image, securityContext }] = node.containers;
  expect(connector).toMatchObject({ image, securityContext });
  expect({ ...own.securityContext, fsGroupChangePolicy: 'OnRootMismatch' }).toEqual(node.securityContext);
  expect(own).toMatchObject({ automountServiceAccountToken: false, enableServiceLinks: false });
});

const secureManifest = () => parse(readConfigFile(SECURE));
const [secureContainer] = StatefulSet.parse(secureManifest()).spec.template.spec.containers;

test('the secure StatefulSet only adds variables and a volume to the plain one', () => {
  const manifest = secureManifest();
  const secure = manifest.spec.template.spec;
  delete secure.volumes;
  secure.containers[0].env.length = container.env.length;
  secure.containers[0].volumeMounts.length = container.volumeMounts.length;
  expect(manifest).toEqual(parse(readConfigFile('kubernetes/statefulset.yaml')));
});

test('secure pods require TLS and authentication, with the Secrets that the page creates', () => {
  const { security } = resolveConfig({ env: environmentOf(0, secureContainer) }).config;
  expect(security).toMatchObject({ tls: { mode: 'required' }, loginRequired: true, acls: true });

  const [createTls = '', createCluster] = blocksOf('Kubernetes');
  const { volumes, containers } = secureManifest().spec.template.spec;
  const [{ name, secret }] = volumes;
  expect(secret.defaultMode).toBe(0o440);
  expect(createTls).toContain(`secret generic ${secret.secretName} `);
  expect(parse(blocksOf('With cert-manager')[0] ?? '').spec.secretName).toBe(secret.secretName);
  const mount = secureContainer.volumeMounts.find((each) => each.name === name);
  const mounted = Array.from(
    createTls.matchAll(/--from-file=(.*?)=/g),
    ([, key]) => `${mount?.mountPath}/${key}`,
  );
  expect([security.tls.certFile, security.tls.keyFile, security.tls.caFile]).toEqual(mounted);

  const { secretKeyRef } = containers[0].env.find(
    (each: { name: string }) => each.name === 'ODRADEK_SECURITY_CLUSTER_SECRET',
  ).valueFrom;
  expect(createCluster).toContain(`secret generic ${secretKeyRef.name} --from-file=${secretKeyRef.key}=`);
  const applied = Array.from(createCluster?.matchAll(/\$CLONE\/config\/(.*?)"/g) ?? [], ([, file]) => file);
  expect(applied.sort()).toEqual([SECURE, ...files.filter((file) => !file.includes('statefulset'))].sort());
});

test.skipIf(!hasTool('openssl'))(
  "the page's certificate is valid for every pod (needs openssl)",
  async () => {
    const shell = new Workstation();
    await shell.run(blocksOf('1.')[0]);
    await shell.run(blocksOf('Kubernetes')[0]?.split('\n')[0]);
    const certificate = new X509Certificate(shell.read('odradek/cert.pem'));
    const problemWith = (host: string) => checkServerIdentity(host, certificate.toLegacyObject())?.message;
    expect(problemWith('odradek')).toBeUndefined();
    for (let index = 0; index < spec.replicas; index++) {
      const env = environmentOf(index, secureContainer, 'default');
      expect(problemWith(env.ODRADEK_ADVERTISED_HOST ?? '')).toBeUndefined();
      expect(env.ODRADEK_BOOTSTRAP).toBe(`wss://${env.ODRADEK_ADVERTISED_HOST}:7001`);
    }
    expect(problemWith(configOf(0).advertisedHost ?? '')).toContain('does not match');
    const { dnsNames } = parse(blocksOf('With cert-manager')[0] ?? '').spec;
    expect(certificate.subjectAltName).toBe(`DNS:${dnsNames.join(', DNS:')}`);
  },
);
