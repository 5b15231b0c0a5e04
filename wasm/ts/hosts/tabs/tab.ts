import type { Failure } from '../../basics/errors.js';
import type { Admission, Calls, HostEvent, Request } from '../requests/host.js';
import type { StoreState } from '../requests/store-state.js';
import { Leadership, type LeadershipEvents } from './leadership.js';
import { type Announcement, TabChannel, type ToFollower, type ToLeader } from './messages.js';
import { Outbox } from './outbox.js';
import { NO_SETTINGS, type Settings, toSettings } from './settings.js';

type OpenRequest = Calls['open']['request'];

/** The callbacks of a tab's locks, its channel and its role as leader or follower. */
export interface TabEvents extends LeadershipEvents {
  /** A message to all tabs has arrived. */
  onAnnouncement(message: Announcement): void;
  /** A message to this tab has arrived. */
  onMessage(message: ToLeader | ToFollower): void;
  /** The store is open, here or in the leader, and calls are answered from now on. */
  onOpened(onOpened: Calls['open']['reply']): void;
  /** The store has changed, or its state. */
  onEvent(event: HostEvent): void;
  /** The leader has closed the store in order to open it with other options. */
  onClosed(): void;
  /** Another tab has taken the store over from the leader. */
  onSuperseded(): void;
  /** The leader has handed the store over to another tab, or cannot open it at present. */
  onGaveUp(): void;
  /** This tab can no longer use the store. */
  onFailed(failure: Failure): void;
}

/** The state of a tab that remains when it changes between follower and leader. */
export class Tab {
  readonly id = randomNumber();
  /** The request with which this tab has opened the store. */
  readonly request: OpenRequest;
  readonly events: TabEvents;
  readonly tabChannel: TabChannel;
  readonly leadership: Leadership;
  /** The calls of this tab that are not answered yet. */
  readonly outbox = new Outbox(this.id);
  /** The options of `request`. They are unchecked, and count only if this tab leads at first. */
  readonly requested: Settings;
  /** The newest checked options that this tab knows. */
  settings = NO_SETTINGS;
  /**
   * This tab's token, with the relays that may see it. When this tab leads, these relays override
   * those in `settings`, so that the options of another tab cannot send the token to other relays.
   */
  admission: Admission | undefined;
  /** The prefixes that this tab watches. */
  watched: readonly string[] = [];
  /** The presence that this tab publishes. */
  presence: Extract<Request, { call: 'present' }> | undefined;
  /** The state of the store as this tab has last reported it; `undefined` until it is open. */
  state: StoreState | undefined;
  /** The last event of the previous leader, if it has closed the store for this tab to open it. */
  resumeFrom: string | undefined;
  /** When this tab has last looked whether it can replace a leader that cannot store. */
  probedAt = Number.NEGATIVE_INFINITY;
  hasEngine = false;
  /**
   * Whether this tab could not open the store, or not store, when it last led. Showing it resets
   * this.
   */
  hasFailedToLead = false;

  /** Throws if the browser does not allow the tab to communicate with others. */
  constructor(request: OpenRequest, events: TabEvents) {
    this.request = request;
    this.events = events;
    this.requested = toSettings(request);
    this.setAdmission(request);
    this.tabChannel = new TabChannel(request.name, this.id, events.onAnnouncement, events.onMessage);
    this.leadership = new Leadership(request.name, this.id, events);
  }

  /** Whether a hidden leader should hand the store over to this tab. */
  get wantsLead(): boolean {
    return isVisible() && this.hasEngine && !this.hasFailedToLead;
  }

  setAdmission({ token, relays, iceProvider }: Admission): void {
    this.admission = { ...this.admission, ...(token && { token, relays }), ...(iceProvider && { iceProvider }) };
  }

  /** Disconnects this tab from the others. Pending calls fail. */
  close(failure: Failure): void {
    this.tabChannel.close();
    this.leadership.end();
    this.outbox.route(undefined);
    this.outbox.rejectAll(failure);
  }
}

/**
 * Returns whether the user can see this tab. Workers never count as visible: they have no WebRTC,
 * so a window should lead.
 */
export function isVisible(): boolean {
  return globalThis.document?.visibilityState === 'visible';
}

/**
 * Returns a random 53-bit integer, which no other tab will draw and JavaScript represents exactly.
 */
export function randomNumber(): number {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high % 0x20_0000) * 0x1_0000_0000 + low;
}
