/** Generates JSON values that compress like an application's events. They are the same in every run. */

let state = 1;
function below(bound: number): number {
  state = (state * 48_271) % 0x7fff_ffff;
  return state % bound;
}

export function jsonValue(bytes: number): Uint8Array {
  let text = '';
  while (text.length < bytes)
    text += JSON.stringify({
      flight: below(5000),
      status: ['late', 'on time'][below(2)],
      id: below(2 ** 30).toString(36),
    });
  return Buffer.from(text.slice(0, bytes));
}
