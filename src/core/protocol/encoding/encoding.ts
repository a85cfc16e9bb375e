/** A wire encoding: msgpack over WebSocket, or Kafka's binary protocol over TCP. */
export type Encoding = 'websocket' | 'kafka';
