/** Shows an error's message and its advice, if any. */
export function Failure({ error }: { readonly error: unknown }) {
  const { message, advice } = error as { readonly message: string; readonly advice?: string };
  return (
    <p class="failure" role="alert">
      <b>{message}</b>
      {advice && <span>{advice}</span>}
    </p>
  );
}
