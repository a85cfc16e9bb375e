import type { Metric } from '../../core/platform/ports.ts';

/**
 * The schema registry's metrics. They are declared in the transport layer so that both the registry and the
 * server's metric list can import them.
 */
export const REGISTRY_METRICS = {
  rejections: {
    name: 'odradek_registry_rejections_total',
    type: 'counter',
    labels: ['reason'],
    help: 'Schema registry requests rejected as invalid, too large (size), too many at once (memory: limits.httpDecodedBytesMax) or too expensive (work: registry.workMax, limits.regexSizeMax)',
    worry: 'size or work keeps growing: a client sends hostile schemas, or a limit is too low',
  },
} satisfies Record<string, Metric>;
