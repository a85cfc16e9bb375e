import type { PartitionState } from '../../core/client/admin/operation-types.ts';

const CLASSES = {
  offline: 'bad',
  'under-min-isr': 'bad',
  'under-replicated': 'warning',
  moving: '',
  ok: 'good',
} as const;

/** Shows the state of a partition, or the worst state in a topic. */
export function StateTag({ state }: { readonly state: PartitionState }) {
  return <span class={`tag state ${CLASSES[state]}`}>{state}</span>;
}
