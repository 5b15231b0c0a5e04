// Counts the page's data channels and records the states of its peer connections, as the browser
// reports them. It works the same for both kinds of peer.

export class Monitor {
  readonly #channels = new Set<RTCDataChannel>();
  readonly #states: RTCPeerConnectionState[] = [];

  /** Observes all peer connections that are created from now on. */
  constructor() {
    const channels = this.#channels;
    const states = this.#states;
    window.RTCPeerConnection = class extends RTCPeerConnection {
      constructor(configuration?: RTCConfiguration) {
        super(configuration);
        this.addEventListener('datachannel', ({ channel }) => channels.add(channel));
        this.addEventListener('connectionstatechange', () => states.push(this.connectionState));
      }

      override createDataChannel(label: string, options?: RTCDataChannelInit): RTCDataChannel {
        const channel = super.createDataChannel(label, options);
        channels.add(channel);
        return channel;
      }
    };
  }

  /** Waits until all streams are closed. Returns the number of streams so far. */
  async waitForClosedStreams(): Promise<number> {
    for (;;) {
      // Each stream is a data channel without a label.
      const streams = [...this.#channels].filter(({ label }) => label === '');
      const open = streams.find(({ readyState }) => readyState !== 'closed');
      if (open === undefined) return streams.length;
      await new Promise((resolve) => open.addEventListener('close', resolve, { once: true }));
    }
  }

  /** Returns all states that the connections have entered, in order. */
  states(): RTCPeerConnectionState[] {
    return [...this.#states];
  }
}
