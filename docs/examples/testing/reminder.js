// Stands in for your application in the fake timer examples.
const HOUR_MS = 3_600_000;

/** Writes to `reminders` in an hour. */
export function remind(producer, customer) {
  setTimeout(() => producer.send({ topic: 'reminders', value: customer }), HOUR_MS);
}
