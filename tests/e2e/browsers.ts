// The browsers that the tests use, as installed on the system.
import type { Browser, BrowserContext, BrowserType, LaunchOptions } from '@playwright/test';
import { CHROMIUM_FLAGS } from '../../scripts/chromium.mjs';
import { findChromium, findFirefox } from '../../scripts/paths.mjs';

export type BrowserName = 'chromium' | 'firefox';

const LAUNCH_OPTIONS: Record<BrowserName, LaunchOptions> = {
  chromium: { executablePath: findChromium(), args: CHROMIUM_FLAGS },
  // The channel makes Playwright use WebDriver BiDi, which every Firefox supports. Playwright's own
  // protocol needs a special build of Firefox. From version 1.65 on, Playwright sends
  // `emulation.setMediaFeaturesOverride` to each new context, a command that Firefox ESR 153 lacks.
  firefox: { executablePath: findFirefox(), channel: 'moz-firefox' },
};

/**
 * Launches a browser whose processes can be suspended and resumed, like those of a machine that
 * sleeps.
 */
export async function launchSuspendable(type: BrowserType): Promise<{ browser: Browser; sleep(): void; wake(): void }> {
  const server = await type.launchServer(LAUNCH_OPTIONS.chromium);
  const browser = await type.connect(server.wsEndpoint());
  // The process leads a group that contains all processes of the browser.
  const group = -(server.process().pid as number);
  browser.on('disconnected', () => server.kill());
  return { browser, sleep: () => process.kill(group, 'SIGSTOP'), wake: () => process.kill(group, 'SIGCONT') };
}

/**
 * The permissions that pages get without a prompt, so that no test waits for one. Firefox needs
 * none under automation.
 */
export const PERMISSIONS: Record<BrowserName, string[]> = {
  chromium: ['clipboard-read', 'clipboard-write'],
  firefox: [],
};

export function launch(types: Record<BrowserName, BrowserType>, name: BrowserName): Promise<Browser> {
  return types[name].launch(launchOptions(name));
}

/**
 * Launches a browser with a profile in `folder`. It can be started again with the same stored data.
 */
export function launchProfile(
  types: Record<BrowserName, BrowserType>,
  name: BrowserName,
  folder: string,
): Promise<BrowserContext> {
  return types[name].launchPersistentContext(folder, launchOptions(name));
}

/** See `wasm/ts/basics/platform/stall-factor.ts`. */
export async function setStallFactor(context: BrowserContext, factor: number): Promise<void> {
  await context.addInitScript(`globalThis[Symbol.for('@gossipstore/core stall factor')] = ${factor}`);
}

function launchOptions(name: BrowserName): LaunchOptions {
  const options = LAUNCH_OPTIONS[name];
  // Without a path, Playwright would look for its own browser and suggest to download it.
  if (options.executablePath === undefined) throw new Error(`no ${name} is installed here: run \`npm run setup\``);
  return options;
}

/**
 * Errors that browsers write to the console when a relay cannot be reached, and Firefox also when
 * the connection is lost. Playwright reports those of Firefox as page errors.
 */
export const RELAY_NOT_REACHED = new RegExp(
  [
    String.raw`WebSocket connection to 'ws://(?:localhost|127\.0\.0\.1):\d+/' failed`,
    // A request to a mailbox.
    'Failed to load resource: net::ERR_(?:CONNECTION_|EMPTY_RESPONSE|SOCKET_NOT_CONNECTED)',
    String.raw`Cross-Origin Request Blocked: .*/(?:mailbox)?\. \(Reason: CORS request did not succeed`,
    String.raw`Firefox can’t establish a connection to the server at ws://(?:localhost|127\.0\.0\.1):\d+/`,
    String.raw`The connection to ws://(?:localhost|127\.0\.0\.1):\d+/ was interrupted while the page was loading`,
  ].join('|'),
);

/**
 * An error that Firefox writes to the console when the peer's tab closes or reloads while a direct
 * connection is being made. Playwright reports it as a page error.
 */
export const PEER_LEFT_EARLY = /WebRTC: ICE failed/;

/** Returns whether an error reports a failed connection to a relay or a peer. */
export function isAboutLostConnection(error: string): boolean {
  return RELAY_NOT_REACHED.test(error) || PEER_LEFT_EARLY.test(error);
}
