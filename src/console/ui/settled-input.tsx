import { useState } from 'preact/hooks';

interface Props {
  readonly type: 'number' | 'datetime-local';
  readonly value: string;
  readonly change: (value: string) => void;
  /** For inputs without a `Field` around them, which sets the id. */
  readonly label?: string;
  readonly id?: string;
  readonly step?: number;
  readonly min?: number;
  readonly class?: string;
}

/** An input that keeps partially typed text across re-renders, and reports only complete values. */
export function SettledInput({ value, change, label, ...attributes }: Props) {
  const [typed, setTyped] = useState<string | undefined>(undefined);
  return (
    <input
      {...attributes}
      {...(label !== undefined && { 'aria-label': label })}
      value={typed ?? value}
      onInput={({ currentTarget }) => setTyped(currentTarget.value)}
      onBlur={() => setTyped(undefined)}
      onChange={({ currentTarget }) => {
        // Browsers report an incomplete date or time as an empty value.
        if (currentTarget.value === '') return;
        setTyped(undefined);
        change(currentTarget.value);
      }}
    />
  );
}
