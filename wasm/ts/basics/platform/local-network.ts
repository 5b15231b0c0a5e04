/**
 * Chromium asks before a public page may reach this machine or its network (Local Network Access).
 * After a refusal, a WebSocket fails like one to a server that is down.
 */

const NAMES = ['local-network', 'loopback-network'];

/** The browser keeps their states up to date. */
let permissions: PermissionStatus[] | undefined;

/** Returns whether the person has refused that. The first call only asks the browser. */
export function isLocalNetworkDenied(): boolean {
  if (!permissions) {
    permissions = [];
    for (const name of NAMES) {
      // Other browsers do not know these names, and ask nobody.
      globalThis.navigator?.permissions?.query({ name: name as PermissionName }).then(
        (permission) => permissions?.push(permission),
        () => {},
      );
    }
  }
  return permissions.some(({ state }) => state === 'denied');
}
