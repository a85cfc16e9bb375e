// Requires `npm install aedes` and a cluster at ws://127.0.0.1:7001. Serves MQTT on port 1883 until Ctrl-C.
import { createServer } from 'node:net';
import { Aedes } from 'aedes';
import { Odradek } from 'odradek';

const { BOOTSTRAP = 'ws://127.0.0.1:7001', HOST = '127.0.0.1', PORT = '1883' } = process.env;

const client = new Odradek({ edition: 2027, bootstrap: BOOTSTRAP });
await client.admin().createTopic({ name: 'devices', partitions: 6, ifNotExists: true });
const producer = client.producer();

const broker = await Aedes.createBroker({
  // With QoS 1, a device keeps its message until `done()` acknowledges it. If this program, a node or the
  // network fails before that, the device sends the message again.
  authorizePublish(_device, { topic, payload }, done) {
    // The MQTT topic is the record key, which keeps each sensor's messages in order.
    producer.send({ topic: 'devices', key: topic, value: payload }).then(() => done(), done);
  },
});
createServer(broker.handle).listen(Number(PORT), HOST, () =>
  console.log(`listening on mqtt://${HOST}:${PORT}`),
);
