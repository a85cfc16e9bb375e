import type { ClusterOperationGoal } from '../../client/index.ts';
import { Field } from '../ui/dialog.tsx';

/** The texts of the inputs that limit an operation. An empty one sets no value. */
export interface Limits {
  readonly throttle: string;
  readonly diskPercent: string;
}

const MEGABYTE = 1_000_000;

export const limitsOf = ({
  throttle,
  diskPercent,
}: Limits): Pick<ClusterOperationGoal, 'throttleBytesPerSec' | 'diskPercentMax'> => ({
  throttleBytesPerSec: throttle === '' ? null : Math.round(Number(throttle) * MEGABYTE),
  diskPercentMax: diskPercent === '' ? null : Number(diskPercent),
});

interface Props {
  readonly limits: Limits;
  readonly change: (limits: Limits) => void;
  /** What an empty input means. */
  readonly placeholder: string;
}

export function LimitFields({ limits, change, placeholder }: Props) {
  return (
    <div class="fields">
      <Field label="Throttle, in MB/s per node" hint="Keep it above the rate at which producers write.">
        <input
          type="number"
          min={0.001}
          step="any"
          placeholder={placeholder}
          value={limits.throttle}
          onInput={({ currentTarget }) => change({ ...limits, throttle: currentTarget.value })}
        />
      </Field>
      <Field label="Disk limit, in %" hint="No copy fills a disk beyond it.">
        <input
          type="number"
          min={1}
          max={100}
          placeholder={placeholder}
          value={limits.diskPercent}
          onInput={({ currentTarget }) => change({ ...limits, diskPercent: currentTarget.value })}
        />
      </Field>
    </div>
  );
}
