let isBlocked = false;

globalThis.WebSocket = class extends WebSocket {
  constructor(url) {
    if (isBlocked) throw new Error('no WebSocket passes');
    super(url);
  }
};

/** Lets all further WebSockets of this page fail, as behind some proxies. */
export function blockSockets() {
  isBlocked = true;
}
