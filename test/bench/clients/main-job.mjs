/**
 * Callers each await one keyed record at a time, while a consumer group in the same process reads them. Prints the
 * records per second that were both acknowledged and read. Arguments: CLIENT PACKAGE BOOTSTRAP TOPIC CALLERS SETTINGS.
 */
import { setTimeout as sleep } from 'node:timers/promises';

const VALUE = Buffer.alloc(200, 'x');
const KEYS = 10_000;
const WARM_UP_MS = 3000;
const MEASURED_MS = 4000;

const [client, directory, bootstrap, topic, callers, settings] = process.argv.slice(2);
const { open } = await import(`./${client}.mjs`);
const { send, consume } = await open(directory, bootstrap.split(','), JSON.parse(settings));

let [sent, read] = [0, 0];
consume(topic, 'main-job', (values) => {
  read += values.length;
});

/** Returns the rate. The time ends when the group has read the last record. */
async function callFor(ms, callerCount) {
  const [sentBefore, startMs] = [sent, performance.now()];
  const call = async () => {
    do await send(topic, `key-${sent++ % KEYS}`, VALUE);
    while (performance.now() < startMs + ms);
  };
  await Promise.all(Array.from({ length: callerCount }, call));
  while (read < sent) await sleep(1);
  return ((sent - sentBefore) * 1000) / (performance.now() - startMs);
}

// The first record waits until the group has formed.
await callFor(0, 1);
// One caller alone would leave the client's code unoptimized.
await callFor(WARM_UP_MS, 100);
await callFor(WARM_UP_MS / 3, Number(callers));
console.log(await callFor(MEASURED_MS, Number(callers)));
// Skip the graceful shutdown: some clients need seconds to leave their groups.
process.exit();
