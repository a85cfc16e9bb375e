/**
 * Lists the config keys that must have the same value on all nodes, each with the rule that chooses the safe value
 * while they differ. Every other key is local to a node, and test/core/server/compared-settings.test.ts says why.
 */

import { withoutPasswords } from '../../platform/text/passwords.ts';
import { isSameValue, type SettingValue } from '../../protocol/messages/node-settings.ts';
import type { NodeConfig } from './config.ts';
import { listenerConfigs } from './listener-config.ts';

/** The values of one node, by config key. */
export type NodeValues = ReadonlyMap<string, SettingValue>;

/** The config that a node applies. */
export type AppliedConfig = NodeConfig & {
  /** Set while a minority of other nodes denies more access. It authorizes the requests that can destroy data. */
  readonly strictest?: NodeConfig;
  /** True while only a minority of other nodes has the edition, so that the users of tokens keep their names. */
  readonly isEditionOfMinority?: boolean;
};

/** What a rule knows about a setting that differs. */
interface Difference {
  readonly name: string;
  readonly own: NodeValues;
  /** All nodes that have the setting, including this one and those that are down. */
  readonly nodes: readonly NodeValues[];
  /** False while the values of other nodes may be from before this node's start. */
  readonly isCurrent: boolean;
  /** True while the value is chosen for `AppliedConfig.strictest`. */
  readonly isStrictest: boolean;
}

interface Rule {
  /** Returns the value that this node applies. Without it, the difference is only reported. */
  readonly choose?: (difference: Difference) => unknown;
  /** Replaces the value before it is reported. */
  readonly reported?: (value: unknown) => unknown;
}

const textOf = (node: NodeValues, name: string): string | undefined => node.get(name)?.[0];
const isOn = (node: NodeValues, name: string): boolean => textOf(node, name) === 'true';
const isSet = (node: NodeValues, name: string): boolean => textOf(node, name) !== undefined;
const hasAcls = (node: NodeValues): boolean => isOn(node, 'security.acls');

/** Returns the numbers of the nodes that set the key. */
const numbersOf = ({ name, nodes }: Pick<Difference, 'name' | 'nodes'>): number[] =>
  nodes.flatMap((node) => node.get(name) ?? []).map(Number);

/**
 * A restriction of access applies if this node or at least half of the nodes have it, so that one wrong file can neither
 * open a node nor lock clients out of the others. One node is enough to protect data from deletion.
 */
function applies(
  { own, nodes, isStrictest }: Pick<Difference, 'own' | 'nodes' | 'isStrictest'>,
  restricts: (node: NodeValues) => boolean,
): boolean {
  const { length } = nodes.filter(restricts);
  return restricts(own) || (isStrictest ? length > 0 : 2 * length >= nodes.length);
}

const OWN: Rule = {};
/** For secrets, and for keys and files that may differ. Only whether the key has a value is reported. */
const PRESENCE: Rule = { reported: (value) => (value === undefined ? undefined : 'set') };
const RESTRICTION: Rule = {
  choose: (difference) => applies(difference, (node) => isOn(node, difference.name)),
};
const ON_IF_ALL: Rule = { choose: ({ name, nodes }) => nodes.every((node) => isOn(node, name)) };
const HIGHEST: Rule = { choose: (difference) => Math.max(...numbersOf(difference)) };
const LOWEST: Rule = { choose: (difference) => Math.min(...numbersOf(difference)) };
const UNION: Rule = { choose: ({ name, nodes }) => nodes.flatMap((node) => node.get(name) ?? []) };

/** For an upper limit that keeps data if it is unset or 0. */
const LONGEST_OR_NONE: Rule = {
  choose(difference) {
    const limits = numbersOf(difference);
    if (limits.includes(0)) return 0;
    return limits.length < difference.nodes.length ? undefined : Math.max(...limits);
  },
};

/** The highest number of replicas, unless the cluster has too few nodes to create a topic with it. */
const mostReplicas = (difference: Difference): number => {
  const counts = numbersOf(difference);
  const lowest = counts.length < difference.nodes.length ? 1 : Math.min(...counts);
  return Math.max(lowest, Math.min(Math.max(...counts), difference.nodes.length));
};
const MOST_REPLICAS: Rule = { choose: mostReplicas };

/** Without a value, a topic gets 2 if it has three replicas, and at least the minimum of the policy. */
const MIN_ISR: Rule = {
  choose(difference) {
    const highest = mostReplicas(difference);
    const floors = numbersOf({ ...difference, name: 'topicPolicy.minInsyncReplicasMin' });
    return highest === 1 ? undefined : Math.max(highest, ...floors);
  },
};

/** A node that lacks a check of tokens uses the value of another node, if the check applies. */
const tokenCheck = (isList: boolean): Rule => ({
  choose(difference) {
    const { name, own, nodes } = difference;
    const hasCheck = (node: NodeValues) => isSet(node, name);
    const value = (applies(difference, hasCheck) ? [own, ...nodes].find(hasCheck) : own)?.get(name);
    return isList ? value : value?.[0];
  },
});

/**
 * A super user must be on this node's list, if it has ACLs, and on those of most nodes with ACLs. Requiring all of them
 * would let one misspelled name lock the operator out of the whole cluster.
 */
const SUPER_USERS: Rule = {
  choose({ name, own, nodes }) {
    const lists = nodes.filter(hasAcls).map((node) => node.get(name) ?? []);
    const candidates = hasAcls(own) ? (own.get(name) ?? []) : [...new Set(lists.flat())];
    return candidates.filter((user) => 2 * lists.filter((list) => list.includes(user)).length > lists.length);
  },
};

/** A node without ACLs allows everything, whatever this key says. */
const ALLOW_EVERYONE: Rule = {
  choose: (difference) => !applies(difference, (node) => hasAcls(node) && !isOn(node, difference.name)),
};

/** Off if any node has it off, but only while all nodes can authenticate. Otherwise they would reject each other. */
const UNPROVEN_NODES: Rule = {
  choose({ name, own, nodes, isCurrent }) {
    const presentsCertificate = (node: NodeValues) =>
      isSet(node, 'security.tls.nodeSubject') && textOf(node, 'security.tls.mode') !== 'allowed';
    const canAuthenticate =
      nodes.every((node) => isSet(node, 'security.clusterSecret')) || nodes.every(presentsCertificate);
    return isOn(own, name) && !(isCurrent && canAuthenticate);
  },
};

const under = (section: string, rules: Readonly<Record<string, Rule>>): Record<string, Rule> =>
  Object.fromEntries(Object.entries(rules).map(([key, rule]) => [`${section}.${key}`, rule]));

/** Compared among the nodes that have the listener. */
const LISTENER = {
  loginRequired: RESTRICTION,
  tls: OWN,
  clientCertificates: OWN,
  allowPlaintextCredentials: OWN,
};

/** Compared among the nodes that have the issuer. */
const ISSUER = {
  jwksEndpointUrl: PRESENCE,
  publicKey: PRESENCE,
  secret: PRESENCE,
  expectedAudience: tokenCheck(true),
  expectedIssuer: tokenCheck(false),
  requiredScope: tokenCheck(false),
  scopeClaimName: OWN,
  subClaimName: OWN,
};

export const COMPARED_SETTINGS: Readonly<Record<string, Rule>> = {
  // The edition's checks apply if any node has it. Its namespace for tokens can lock users out, so it applies like a
  // restriction, see `isEditionOfMinority`. Its deletions wait for all nodes, see `AgreedSettings.userRules`.
  edition: HIGHEST,

  // Authorization
  'security.acls': RESTRICTION,
  'security.superUsers': SUPER_USERS,
  'security.allowEveryoneIfNoAclFound': ALLOW_EVERYONE,
  jobErrorsForEndUsers: { choose: () => 'public', reported: (errors) => errors ?? 'all' },
  auditLog: OWN,

  // Authentication. A node cannot adopt the certificates, keys and secrets of another.
  'security.loginRequired': RESTRICTION,
  'security.acceptUnprovenNodes': UNPROVEN_NODES,
  'security.clusterSecret': PRESENCE,
  'security.allowPlaintextCredentials': OWN,
  'security.connectionsMaxReauthMs': OWN,
  'security.isolatedSessionMsMax': OWN,
  'security.console.sessionLifetimeMs': OWN,
  'security.console.issuer': OWN,
  ...under('security.tls', {
    certFile: PRESENCE,
    mode: OWN,
    clientCertificates: OWN,
    principalMapping: OWN,
    nodeSubject: OWN,
  }),
  ...under('kafka', LISTENER),
  ...under('listeners.NAME', LISTENER),
  ...under('security.oauthBearer', ISSUER),
  'security.issuers': { reported: (issuers) => Object.keys(issuers ?? {}) },
  ...under('security.issuers.NAME', {
    ...ISSUER,
    groupsClaimName: OWN,
    requiredClaims: tokenCheck(true),
    iatBackdateMs: LOWEST,
    endUsersOnly: RESTRICTION,
  }),

  // Deletion, retention and erasure
  allowTopicDeletion: ON_IF_ALL,
  erasureDeadlineMs: LONGEST_OR_NONE,
  'limits.offsetsRetentionMs': HIGHEST,
  'limits.producerIdExpirationMs': HIGHEST,
  'limits.producerRetryWindowMs': HIGHEST,
  'limits.transactionalIdExpirationMs': HIGHEST,
  'limits.transactionalIdsMax': HIGHEST,
  'limits.transactionalIdsPerPrincipalMax': HIGHEST,
  'tieredStorage.ownershipDelayMs': HIGHEST,
  replaceWipedVoters: OWN,

  // New topics. Partitions can be added later, but not removed.
  autoCreateTopics: ON_IF_ALL,
  createTopicsOnUse: OWN,
  ...under('topicDefaults', {
    partitions: LOWEST,
    replicationFactor: MOST_REPLICAS,
    minInsyncReplicas: MIN_ISR,
  }),
  ...under('topicPolicy', {
    replicationFactorMin: MOST_REPLICAS,
    minInsyncReplicasMin: MOST_REPLICAS,
    partitionsMax: LOWEST,
    retentionMsMax: LONGEST_OR_NONE,
    retentionBytesMax: LONGEST_OR_NONE,
    retentionExemptTopics: UNION,
    exemptTopics: UNION,
  }),
  autoLeaderRebalance: ON_IF_ALL,
};

/** The protocol limits a string to 32 KiB. */
const TEXT_LENGTH_MAX = 8000;

type Tree = Readonly<Record<string, unknown>>;

const valueAt = (config: NodeConfig, name: string): unknown =>
  name.split('.').reduce<unknown>((tree, key) => (tree as Tree | undefined)?.[key], config);

/** Returns the compared keys that apply to a config, with the names of its listeners and issuers in place of `NAME`. */
function rulesFor(config: NodeConfig): [name: string, rule: Rule][] {
  return Object.entries(COMPARED_SETTINGS).flatMap(([name, rule]): [string, Rule][] => {
    if (name.startsWith('kafka.') && config.kafka.port === undefined) return [];
    const [section = '', key] = name.split('.NAME.');
    if (key === undefined) return [[name, rule]];
    return Object.keys(valueAt(config, section) ?? {}).map((each) => [`${section}.${each}.${key}`, rule]);
  });
}

/** Returns a node's values. The defaults that depend on the edition must be filled in. */
export function settingsOf(config: NodeConfig): { name: string; value: string[] }[] {
  const inherited = new Map(
    listenerConfigs(config).map(({ portKey, loginRequired }) => [
      portKey.replace(/port$/, 'loginRequired'),
      loginRequired,
    ]),
  );
  return rulesFor(config).map(([name, { reported = (value: unknown) => value }]) => ({
    name,
    value: [reported(inherited.get(name) ?? valueAt(config, name)) ?? []]
      .flat()
      .map((item) => withoutPasswords(String(item)).slice(0, TEXT_LENGTH_MAX))
      .sort(),
  }));
}

/** A setting with at least two values, the most common one first. */
export interface DifferingSetting {
  readonly setting: string;
  readonly values: readonly { readonly value: SettingValue; readonly nodeIds: readonly number[] }[];
}

/** Compares the values of nodes, by node id. A node of another release may lack a key, which is no difference. */
export function differencesOf(nodes: ReadonlyMap<number, NodeValues>): DifferingSetting[] {
  const sorted = [...nodes].sort(([a], [b]) => a - b);
  return [...new Set(sorted.flatMap(([, node]) => [...node.keys()]))].flatMap((setting) => {
    const values: { value: SettingValue; nodeIds: number[] }[] = [];
    for (const [id, node] of sorted) {
      const value = node.get(setting);
      const same = value && values.find((each) => isSameValue(each.value, value));
      if (same) same.nodeIds.push(id);
      else if (value) values.push({ value, nodeIds: [id] });
    }
    values.sort((a, b) => b.nodeIds.length - a.nodeIds.length);
    return values.length > 1 ? [{ setting, values }] : [];
  });
}

/** Returns `config` with the safe value of each setting that differs, or `config` itself if none has to change. */
export function withSafeValues(
  config: NodeConfig,
  differences: readonly DifferingSetting[],
  { own, nodes, isCurrent }: Pick<Difference, 'own' | 'nodes' | 'isCurrent'>,
): AppliedConfig {
  const rules = new Map(rulesFor(config));
  const withValues = (isStrictest: boolean) =>
    differences.reduce((result, { setting: name }) => {
      const choose = rules.get(name)?.choose;
      if (!choose) return result;
      const value = choose({
        name,
        own,
        nodes: nodes.filter((node) => node.has(name)),
        isCurrent,
        isStrictest,
      });
      return replaced(result, name.split('.'), value) as NodeConfig;
    }, config);
  const [applied, strictest] = [withValues(false), withValues(true)];
  const isStricter = ({ setting }: DifferingSetting) =>
    String(valueAt(applied, setting)) !== String(valueAt(strictest, setting));
  const result = differences.some(isStricter) ? { ...applied, strictest } : applied;
  const hasNamespace = applies({ own, nodes, isStrictest: false }, (node) => isSet(node, 'edition'));
  return applied.edition === undefined || hasNamespace ? result : { ...result, isEditionOfMinority: true };
}

function replaced(tree: unknown, [key, ...rest]: readonly string[], value: unknown): unknown {
  return key === undefined ? value : { ...(tree as Tree), [key]: replaced((tree as Tree)[key], rest, value) };
}
