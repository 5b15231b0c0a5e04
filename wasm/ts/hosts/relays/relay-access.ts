/** The page's part in reaching relays: tokens, HTTP for mailboxes, and changes of the network. */

import { onNetworkChange } from '../../basics/platform/network-changes.js';
import { isProvided } from '../../data/ice.js';
import { areSameRelays, relaysOf } from '../../data/relay-set.js';
import type { WasmStore } from '../../gossipstore.js';
import type { Admission, RequestOf } from '../requests/host.js';
import type { StoreState } from '../requests/store-state.js';
import { renewIce } from './ice-renewal.js';
import { createSender, UnloadUploader } from './mailbox.js';
import { reserveConnection } from './reservation.js';
import { subscribeToTokens, type TokenSubscription } from './tokens.js';

export class RelayAccess {
  readonly #store: WasmStore;
  readonly #request: RequestOf<'open'>;
  readonly #state: StoreState;
  readonly #unsubscribeNetwork: () => void;
  #endIceRenewal: (() => void) | undefined;
  tokens: TokenSubscription | undefined;
  /** Set if relays keep copies of the store. */
  uploader: UnloadUploader | undefined;

  constructor(store: WasmStore, request: RequestOf<'open'>, state: StoreState) {
    this.#store = store;
    this.#request = request;
    this.#state = state;
    this.#unsubscribeNetwork = onNetworkChange(() => store.networkChanged());
  }

  /** Begins to fetch tokens and to sync mailboxes. The store must be loaded. */
  start(): void {
    const { mailbox, isInspection, isLogOnly } = this.#request;
    this.setAdmission(this.#request);
    if (mailbox === false || isInspection) return;
    this.#store.syncMailboxes(createSender(), reserveConnection);
    if (!isLogOnly) this.uploader = new UnloadUploader(this.#store);
  }

  /** Uses these sources from now on. Tokens must be meant for the store's relays. */
  setAdmission({ token, relays, iceProvider }: Admission): void {
    if (iceProvider && isProvided(this.#request.ice) && globalThis.RTCPeerConnection) {
      this.#endIceRenewal?.();
      this.#endIceRenewal = renewIce(iceProvider, (servers) => this.#store.setIceServers(servers));
    }
    if (!token || !relays || !areSameRelays(relays, relaysOf(this.#state.status))) return;
    if (token === this.tokens?.provider) this.tokens.refresh();
    else {
      this.tokens?.end();
      this.tokens = subscribeToTokens(token, this.#store, () =>
        this.#state.status.relays.some(({ refused }) => refused),
      );
    }
  }

  stop(): void {
    this.#unsubscribeNetwork();
    this.#endIceRenewal?.();
    this.tokens?.end();
    this.uploader?.stop();
  }
}
