/** The parts that the dialogs of a job and of a schedule share. */

import { useState } from 'preact/hooks';
import { stringifyExact } from '../../core/client/exact-json.ts';
import { printableLines } from '../../core/platform/text/printable.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { STACKS_HEADER } from '../../queues/protocol/job-tracking.ts';
import { Form } from '../ui/dialog.tsx';
import { notify } from '../ui/notice.tsx';

const TEXT_LENGTH_MAX = 5_000;

/** Formats bytes as text, and anything that the client has already decoded as JSON. */
export function textOf(value: unknown): string | undefined {
  if (value instanceof Uint8Array) return new TextDecoder().decode(value.subarray(0, 4 * TEXT_LENGTH_MAX));
  return value === undefined ? undefined : stringifyExact(value);
}

/** Formats the application's headers, one per line. */
export const headersText = (headers: readonly RecordHeader[] = []): string | undefined =>
  headers
    .filter(({ key }) => !key.startsWith('odradek.') && key !== STACKS_HEADER)
    .map(({ key, value }) => `${key}: ${textOf(value)}`)
    .join('\n') || undefined;

/** Returns as much of the end of a text as a fact shows. */
export const endOf = (text = ''): string | undefined =>
  text.length > TEXT_LENGTH_MAX ? `…${text.slice(1 - TEXT_LENGTH_MAX)}` : text || undefined;

/** Lists the facts that have a value. */
export function Facts({ facts }: { readonly facts: Record<string, string | number | null | undefined> }) {
  const shortened = (text: string) =>
    text.length > TEXT_LENGTH_MAX ? `${text.slice(0, TEXT_LENGTH_MAX)}…` : text;
  return (
    <dl class="headers">
      {Object.entries(facts)
        .filter(([, fact]) => fact !== undefined && fact !== null)
        .map(([title, fact]) => (
          <div key={title}>
            <dt>{title}</dt>
            <dd>
              <bdi>{printableLines(shortened(String(fact)))}</bdi>
            </dd>
          </div>
        ))}
    </dl>
  );
}

export interface Action {
  readonly title: string;
  /** The text that the user confirms. */
  readonly effect: string;
  /** Resolves with false if the action no longer applies, which `refusal` then explains. */
  run(): Promise<boolean>;
  readonly refusal: string;
  readonly done: string;
  readonly isDanger?: boolean;
}

interface ActionsProps {
  readonly actions: readonly Action[];
  changed(): Promise<void>;
  close(): void;
}

/** Offers actions, each of which requires a confirmation. */
export function Actions({ actions, changed, close }: ActionsProps) {
  const [chosen, choose] = useState<Action>();
  if (chosen) {
    const submit = async () => {
      if (!(await chosen.run())) throw new Error(chosen.refusal);
      notify(chosen.done);
      close();
      void changed();
    };
    return (
      <Form submit={submit} action={chosen.title} isDanger={chosen.isDanger === true}>
        <p role="status">{chosen.effect}</p>
      </Form>
    );
  }
  if (actions.length === 0) return null;
  return (
    <div class="actions job-actions">
      {actions.map((action) => (
        <button
          key={action.title}
          type="button"
          class={action.isDanger ? 'danger' : ''}
          onClick={() => choose(action)}
        >
          {action.title}…
        </button>
      ))}
    </div>
  );
}

/** True for a failed job of BullMQ, which is in the status topic and has no record in the dead-letter topic. */
export const isInStatusTopic = ({ position }: { readonly position: string }): boolean =>
  position.startsWith('job:');
