/**
 * The sync server of Evolu or of Jazz, by its name and a port. It is the library's own protocol and
 * storage behind a WebSocket, without the setup that their ready programs need.
 */
import { randomUUID, timingSafeEqual } from 'node:crypto';
import { WebSocketServer } from 'ws';

const SERVERS = {
  async Evolu() {
    const { createRandom, createSqlite, getOrThrow } = await import('@evolu/common');
    const relay = await import('@evolu/common/local-first');
    const { createWasmSqliteDriver: createSqliteDriver } = await import(
      './node_modules/@evolu/web/dist/src/WasmSqliteDriver.js'
    );
    const sqlite = getOrThrow(await createSqlite({ createSqliteDriver })('relay', { memory: true }));
    const parts = { sqlite, random: createRandom(), timingSafeEqual };
    getOrThrow(relay.createBaseSqliteStorageTables(parts));
    getOrThrow(relay.createRelayStorageTables(parts));
    const options = { onStorageError: console.error, isOwnerWithinQuota: () => true };
    const apply = relay.applyProtocolMessageAsRelay({ storage: relay.createRelaySqliteStorage(parts)(options) });
    const subscribers = new Set();
    return (socket) => {
      const hooks = {
        subscribe: () => subscribers.add(socket),
        broadcast: (_, message) => [...subscribers].map((other) => other !== socket && other.send(message)),
      };
      socket.on('message', async (message) => socket.send(getOrThrow(await apply(message, hooks)).message));
      socket.on('close', () => subscribers.delete(socket));
    };
  },

  async Jazz() {
    const { LocalNode } = await import('cojson');
    const { NapiCrypto } = await import('cojson/crypto/NapiCrypto');
    const { createWebSocketPeer } = await import('cojson-transport-ws');
    const crypto = await NapiCrypto.create();
    const secret = crypto.newRandomAgentSecret();
    const node = new LocalNode(secret, crypto.newRandomSessionID(crypto.getAgentID(secret)), crypto);
    return (websocket) => {
      const pings = setInterval(() => websocket.send(JSON.stringify({ type: 'ping', time: Date.now() })), 1_500);
      websocket.on('close', () => clearInterval(pings));
      node.syncManager.addPeer(
        createWebSocketPeer({ id: randomUUID(), role: 'client', websocket, expectPings: false }),
      );
    };
  },
};

const [name, port] = process.argv.slice(2);
const onConnection = await SERVERS[name]();
new WebSocketServer({ host: '127.0.0.1', port }, () => console.log('listening')).on('connection', onConnection);
