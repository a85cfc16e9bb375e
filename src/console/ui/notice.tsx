import { signal } from '@preact/signals';

const SHOWN_MS = 5_000;
const notice = signal<{ readonly text: string } | undefined>(undefined);

/** Shows a notification for a few seconds. */
export function tell(text: string): void {
  const told = { text };
  notice.value = told;
  setTimeout(() => {
    if (notice.value === told) notice.value = undefined;
  }, SHOWN_MS);
}

export function Notice() {
  return (
    <div class="notice" role="status">
      {notice.value && <p>{notice.value.text}</p>}
    </div>
  );
}

/** Copies text to the clipboard and shows a notification. Browsers allow this only on HTTPS or localhost. */
export async function copy(text: string, what: string): Promise<void> {
  try {
    await navigator.clipboard.writeText(text);
    tell(`Copied ${what}`);
  } catch {
    tell('Copying to the clipboard requires HTTPS or localhost');
  }
}
