import type { Metric } from '../platform/ports.ts';

/** Declared in this layer because both the registry and the server's catalogue of metrics may import it. */
export const REGISTRY_METRICS = {
  rejections: {
    name: 'odradek_registry_rejections_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Requests that the schema registry rejected: as invalid, for their size, or for their work (registry.workMax, limits.regexSizeMax)',
    worry: 'size or work keeps growing: a client sends hostile schemas, or a limit is too low',
  },
} satisfies Record<string, Metric>;
