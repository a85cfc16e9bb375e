/**
 * The schema registry's metrics. They are declared in the transport layer so that both the registry and the
 * server's metric list can import them.
 */
import { counter } from '../../core/platform/metrics/declare.ts';

export const REGISTRY_METRICS = {
  rejections: counter('odradek_registry_rejections_total', {
    labels: ['reason'],
    help: 'Schema registry requests rejected as invalid, too large (size), too many at once (memory: limits.httpDecodedBytesMax) or too expensive (work: registry.workMax, limits.regexSizeMax)',
    worry: 'size or work keeps growing: a client sends hostile schemas, or a limit is too low',
  }),
} as const;
