/** Derives the settings of a machine's nodes from one config. */
import { join } from 'node:path';
import type { NodeConfig } from '../../core/server/config/config.ts';
import { UsageError } from '../run.ts';

/** Machines that are numbered 1, 2, 3 get distinct node ids, however many nodes each of them runs. */
const NODE_ID_STEP = 1000;
const PORT_MAX = 65_535;

export interface MachineNode {
  readonly nodeId: number;
  readonly isVoter: boolean;
  /** The overrides of the shared config, each as `key=value`. */
  readonly settings: readonly string[];
}

/**
 * The first node keeps the configured id, ports and directory, so that an existing node can gain neighbours.
 * @throws UsageError if ids or ports would collide
 */
export function machineLayout(config: NodeConfig, count: number, hostName: string): MachineNode[] {
  if (count > 1 && config.nodeId >= NODE_ID_STEP)
    throw new UsageError(
      `--nodes requires a nodeId below ${NODE_ID_STEP}, because each further node adds ${NODE_ID_STEP} to it`,
    );
  const ports = portsOf(config);
  checkRanges(ports, count);
  return Array.from({ length: count }, (_, index) => {
    const nodeId = config.nodeId + index * NODE_ID_STEP;
    const own = [
      `nodeId=${nodeId}`,
      `dataDir=${join(config.dataDir, `node-${nodeId}`)}`,
      'bootstrapAlone=false',
      ...ports.map(({ key, port }) => `${key}=${port + index}`),
    ];
    return {
      nodeId,
      isVoter: config.voters.some(({ id }) => id === nodeId),
      settings: [`machine=${config.machine ?? hostName}`, ...(index === 0 ? [] : own)],
    };
  });
}

interface ConfiguredPort {
  readonly key: string;
  readonly port: number;
}

/** Omits port 0, with which every node selects a free port itself. */
function portsOf(config: NodeConfig): ConfiguredPort[] {
  const listeners = [
    ['', config] as const,
    ['kafka.', config.kafka] as const,
    ...Object.entries(config.listeners).map(([name, keys]) => [`listeners.${name}.`, keys] as const),
  ];
  return [
    ...listeners.flatMap(([prefix, { port, advertisedPort }]) => [
      { key: `${prefix}port`, port },
      { key: `${prefix}advertisedPort`, port: advertisedPort },
    ]),
    { key: 'healthPort', port: config.healthPort },
    { key: 'registry.port', port: config.registry.port },
  ].filter((each): each is ConfiguredPort => Boolean(each.port));
}

function checkRanges(ports: readonly ConfiguredPort[], count: number): void {
  const bound = ports.filter(({ key }) => !key.endsWith('advertisedPort'));
  for (const first of ports) {
    const last = first.port + count - 1;
    const range = `${count} nodes need the ports ${first.port} to ${last} for ${first.key}`;
    if (last > PORT_MAX) throw new UsageError(`${range}; choose a lower port`);
    const other = bound.includes(first) && bound.find(({ port }) => port > first.port && port <= last);
    if (other)
      throw new UsageError(
        `${range}, but ${other.key} is ${other.port}; choose ports at least ${count} apart`,
      );
  }
}
