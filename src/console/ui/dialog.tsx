import { type ComponentChildren, cloneElement, type VNode } from 'preact';
import { useId, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { Failure } from './failure.tsx';
import { Icon } from './icons.tsx';

interface DialogProps {
  readonly title: string;
  readonly close: () => void;
  readonly children: ComponentChildren;
  /** If true, the dialog is wider, to fit large content. */
  readonly isWide?: boolean;
}

/** A modal dialog that closes on Escape. */
export function Dialog({ title, close, children, isWide = false }: DialogProps) {
  const element = useRef<HTMLDialogElement>(null);
  useLayoutEffect(() => element.current?.showModal(), []);
  return (
    <dialog ref={element} onClose={close} aria-label={title} class={isWide ? 'wide' : ''}>
      <header>
        <h2>{title}</h2>
        <button type="button" class="quiet" aria-label="Close" onClick={close}>
          <Icon name="close" />
        </button>
      </header>
      {children}
    </dialog>
  );
}

interface FormProps {
  /** Runs the action. If it throws, the form shows the error. */
  readonly submit: () => Promise<void>;
  readonly action: string;
  readonly isDanger?: boolean;
  readonly isReady?: boolean;
  readonly children?: ComponentChildren;
}

/** A form with a submit button and an error message. */
export function Form({ submit, action, isDanger = false, isReady = true, children }: FormProps) {
  const [isBusy, setBusy] = useState(false);
  const [error, setError] = useState<unknown>(undefined);
  const onSubmit = async (event: Event) => {
    event.preventDefault();
    setBusy(true);
    setError(undefined);
    await submit().catch(setError);
    setBusy(false);
  };
  return (
    <form onSubmit={onSubmit}>
      {children}
      {error !== undefined && <Failure error={error} />}
      <footer>
        <button type="submit" class={isDanger ? 'danger' : 'main'} disabled={isBusy || !isReady}>
          {isBusy ? 'Working…' : action}
        </button>
      </footer>
    </form>
  );
}

interface FieldProps {
  readonly label: string;
  readonly hint?: string | undefined;
  /** The input element. It receives the `id` and `aria-describedby` attributes. */
  readonly children: VNode<{ id?: string; 'aria-describedby'?: string }>;
}

export function Field({ label, hint, children }: FieldProps) {
  const id = useId();
  const described = hint === undefined ? {} : { 'aria-describedby': `${id}-hint` };
  return (
    <div class="field">
      <label for={id}>{label}</label>
      {cloneElement(children, { id, ...described })}
      {hint !== undefined && <small id={`${id}-hint`}>{hint}</small>}
    </div>
  );
}

interface NumberProps {
  readonly value: number;
  readonly change: (value: number) => void;
  readonly min?: number;
  readonly max?: number;
  readonly id?: string;
}

export function NumberInput({ value, change, min = 1, ...attributes }: NumberProps) {
  return (
    <input
      type={'number'}
      required={true}
      value={value}
      min={min}
      {...attributes}
      onInput={({ currentTarget }) => change(currentTarget.valueAsNumber)}
    />
  );
}

interface TypedProps {
  readonly name: string;
  readonly value: string;
  readonly change: (value: string) => void;
}

/** Requires the user to type a resource's name, to prevent accidental deletion. */
export function TypedName({ name, value, change }: TypedProps) {
  return (
    <Field label={`Type ${name} to confirm`}>
      <input
        autofocus
        autocomplete="off"
        value={value}
        onInput={({ currentTarget }) => change(currentTarget.value)}
      />
    </Field>
  );
}
