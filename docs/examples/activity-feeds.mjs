// Requires only Node.js: node docs/examples/activity-feeds.mjs
//
// Fan-out on write: each post is added to the feeds of all followers, so a feed is ready when a user opens
// the app. Feeds are stored in a compacted topic, which any server can load as a table.
import assert from 'node:assert/strict';
import { json, string } from 'odradek';
import { startCluster } from 'odradek/testing';

const PEOPLE = ['Ada', 'Bob', 'Cem', 'Dot', 'Eve', 'Fay', 'Gus', 'Hal'];
const POSTS = 5_000;

const tables = ['follows', 'newest', 'best'].map((name) => ({
  name,
  configs: { 'cleanup.policy': 'compact' },
}));
const cluster = await startCluster({ edition: 2027, topics: [{ name: 'posts', partitions: 4 }, ...tables] });
const client = cluster.client();
const producer = client.producer({ value: json() });

/** Returns the newest value of each key. */
async function load(table) {
  const consumer = client.consumer({ from: 'earliest', key: string, value: json() });
  await consumer.assign(table);
  const rows = {};
  for await (const { key, value } of consumer.untilEnd()) rows[key] = value;
  await consumer.close();
  return rows;
}

/** Maintains each user's top three posts, sorted by `order`. Resumes from its committed offsets. */
async function fanOut(table, order) {
  const [follows, feeds] = await Promise.all([load('follows'), load(table)]);
  const consumer = client.consumer({ group: table, key: string, value: json() });
  consumer.subscribe('posts');
  let count = 0;
  async function addToFeeds(posts) {
    const changed = new Set();
    for (const { key: author, value: post } of posts) {
      for (const reader of PEOPLE.filter((name) => follows[name].includes(author))) {
        // A batch can be repeated, so a post may already be in the feed.
        const others = (feeds[reader] ?? []).filter(({ id }) => id !== post.id);
        feeds[reader] = [...others, { author, ...post }].sort(order).slice(0, 3);
        changed.add(reader);
      }
    }
    // The posts are committed only after this handler has written their feeds.
    await producer.sendMany(
      [...changed].map((reader) => ({ topic: table, key: reader, value: feeds[reader] })),
    );
    count += posts.length;
    if (count === POSTS) void consumer.close();
  }
  await consumer.run(addToFeeds, { batch: {} });
}

const random = (below) => Math.floor(Math.random() * below);
// Each user's follow list is written three times. The last record for a key wins.
const follows = [...PEOPLE, ...PEOPLE, ...PEOPLE].map((name) => {
  return {
    topic: 'follows',
    key: name,
    value: PEOPLE.filter((other) => other !== name && (other === PEOPLE[1] || random(2))),
  };
});
const posts = Array.from({ length: POSTS }, (_, id) => {
  return { topic: 'posts', key: PEOPLE[random(PEOPLE.length)], value: { id, likes: random(1000) } };
});
const orders = { newest: (a, b) => b.id - a.id, best: (a, b) => b.likes - a.likes || b.id - a.id };

await producer.sendMany(follows);
await Promise.all([fanOut('newest', orders.newest), producer.sendMany(posts)]);
// Add a "best posts" feed later. A new consumer group builds it by replaying the whole topic.
await fanOut('best', orders.best);

for (const [table, order] of Object.entries(orders)) {
  const feeds = await load(table);
  console.log(`${table} for Ada:`, feeds.Ada);
  for (const { key: reader, value: authors } of follows.slice(-PEOPLE.length)) {
    const all = posts
      .filter(({ key }) => authors.includes(key))
      .map(({ key, value }) => ({ author: key, ...value }));
    assert.deepEqual(feeds[reader] ?? [], all.sort(order).slice(0, 3));
  }
}
await cluster.stop();
