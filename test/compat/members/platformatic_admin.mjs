/**
 * Exercises the producer and admin of @platformatic/kafka and prints the results as JSON. Arguments: PACKAGE
 * BOOTSTRAP. Expects group `looked-after` to have committed offset 5 in partition 0 of topic `there`.
 */
const [directory, bootstrap] = process.argv.slice(2);
const { Admin, Producer, stringSerializers } = await import(`${directory}/dist/index.js`);
const client = { clientId: 'platformatic', bootstrapBrokers: bootstrap.split(',') };

const admin = new Admin(client);
const result = {};
await admin.createTopics({ topics: ['made'], partitions: 1, replicas: 3 });
const producer = new Producer({ ...client, serializers: stringSerializers, idempotent: true });
const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'];
for (const compression of codecs)
  await producer.send({ compression, messages: [{ topic: 'made', key: 'k', value: compression }] });
await producer.close();

const group = { groupId: 'looked-after' };
const committed = async () => {
  const [found] = await admin.listConsumerGroupOffsets({ groups: [group.groupId] });
  return found.topics.flatMap(({ partitions }) => partitions.map((each) => Number(each.committedOffset)));
};
result.group = (await admin.listGroups()).get(group.groupId).state;
result.committed = [await committed()];
const partitionOffsets = [{ partition: 0, offset: 2n }];
await admin.alterConsumerGroupOffsets({ ...group, topics: [{ name: 'there', partitionOffsets }] });
result.committed.push(await committed());
await admin.deleteConsumerGroupOffsets({ ...group, topics: [{ name: 'there', partitionIndexes: [0] }] });
result.committed.push(await committed());
await admin.deleteGroups({ groups: [group.groupId] });
result.isDeleted = !(await admin.listGroups()).has(group.groupId);
await admin.close();
console.log(JSON.stringify(result));
