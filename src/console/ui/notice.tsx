import { signal } from '@preact/signals';

const SHOWN_MS = 5_000;
const notice = signal<{ readonly text: string } | undefined>(undefined);

/** Shows a notification for a few seconds. */
export function notify(text: string): void {
  const shown = { text };
  notice.value = shown;
  setTimeout(() => {
    if (notice.value === shown) notice.value = undefined;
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
    notify(`Copied ${what}`);
  } catch {
    notify('Copying to the clipboard requires HTTPS or localhost');
  }
}
