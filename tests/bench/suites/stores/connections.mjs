/** Records the connections of a page. It must be imported first. */

const made = { WebSocket: [], RTCPeerConnection: [] };
for (const [name, instances] of Object.entries(made)) {
  const Original = window[name];
  window[name] = class extends Original {
    constructor(...args) {
      super(...args);
      instances.push(this);
    }
  };
}

export const connections = () => ({
  sockets: made.WebSocket.filter(({ readyState }) => readyState === WebSocket.OPEN).length,
  peerConnections: made.RTCPeerConnection.filter(({ connectionState }) => connectionState === 'connected').length,
});

/** Returns the payload of all data channels so far, in bytes. */
export async function directBytes() {
  const reports = await Promise.all(made.RTCPeerConnection.map((connection) => connection.getStats()));
  const channels = reports.flatMap((report) => [...report.values()]).filter(({ type }) => type === 'data-channel');
  return channels.reduce((sum, { bytesSent, bytesReceived }) => sum + bytesSent + bytesReceived, 0);
}

export async function until(condition) {
  while (!condition()) await new Promise((resolve) => setTimeout(resolve, 50));
}
