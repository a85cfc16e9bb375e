/**
 * Measures one client's produce throughput, consume throughput and end-to-end latency, and prints them as
 * JSON. Every client sends the same batches. Arguments: CLIENT PACKAGE BOOTSTRAP TOPIC RECORDS.
 */
const RECORD_BYTES = 100;
const BATCH_RECORDS = 500;
const BATCHES_IN_FLIGHT = 10;
const PACE = { perSecond: 1000, seconds: 5, warmUpSeconds: 1 };

const [client, directory, bootstrap, topic, recordsText] = process.argv.slice(2);
const { open } = await import(`./${client}.mjs`);
const { produce, consume } = await open(directory, bootstrap.split(','));
const records = Number(recordsText);

const batch = Array.from({ length: BATCH_RECORDS }, () => Buffer.alloc(RECORD_BYTES, 'x'));
const perSecond = (count, sinceMs) => Math.round((count / (performance.now() - sinceMs)) * 1000);

async function produceAll(count) {
  const startedMs = performance.now();
  let left = count / BATCH_RECORDS;
  const sendNext = async () => {
    while (left-- > 0) await produce(topic, batch);
  };
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, sendNext));
  return perSecond(count, startedMs);
}

/** Counts from the first record on, since clients differ most in how long a group takes to form. */
function consumeAll(count) {
  let read = 0;
  let startedMs;
  return new Promise((resolve) => {
    consume(topic, 'all', (values) => {
      startedMs ??= performance.now();
      read += values.length;
      if (read >= count) resolve(perSecond(read, startedMs));
    });
  });
}

/** Returns the p99 latency from a record's scheduled send time until the consumer receives it. */
async function sendToPollMs() {
  const paced = `${topic}-paced`;
  const count = PACE.perSecond * (PACE.seconds + PACE.warmUpSeconds);
  const tookMs = [];
  let isReading;
  const reading = new Promise((resolve) => {
    isReading = resolve;
  });
  let isRead;
  const done = new Promise((resolve) => {
    isRead = resolve;
  });
  consume(paced, 'paced', (values) => {
    for (const value of values) {
      const dueMs = value.readDoubleBE();
      if (dueMs === 0) isReading();
      else tookMs.push(performance.now() - dueMs);
    }
    if (tookMs.length === count) isRead();
  });
  await produce(paced, [Buffer.alloc(RECORD_BYTES)]);
  await reading;
  const startMs = performance.now();
  for (let sent = 0; sent < count; ) {
    const due = Math.min(count, Math.ceil(((performance.now() - startMs) / 1000) * PACE.perSecond));
    for (; sent < due; sent++) {
      const value = Buffer.alloc(RECORD_BYTES);
      value.writeDoubleBE(startMs + (sent / PACE.perSecond) * 1000);
      produce(paced, [value]);
    }
    await new Promise((resolve) => setTimeout(resolve, 1));
  }
  await done;
  const counted = tookMs.slice(PACE.perSecond * PACE.warmUpSeconds).sort((a, b) => a - b);
  return counted[Math.floor(counted.length * 0.99)];
}

await produceAll(records / 10);
const produced = await produceAll(records);
const consumed = await consumeAll(records + records / 10);
const p99Ms = await sendToPollMs();
console.log(JSON.stringify({ produced, consumed, p99Ms }));
// Skip the graceful shutdown: some clients need seconds to leave their groups.
process.exit();
