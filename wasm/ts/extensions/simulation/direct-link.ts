import type { LocalHost } from '../../hosts/engine/local-host.js';

/**
 * Links two stores of this page, except while one of them is disconnected. They keep a process
 * running until the returned function separates them, or both are closed.
 */
export async function linkDirectly(one: LocalHost, other: LocalHost): Promise<() => void> {
  const hosts = [one, other];
  await Promise.all(hosts.map((host) => host.loaded()));
  let cut: (() => void) | undefined;
  const setUp = (isUp: boolean) => {
    if (isUp) cut ??= other.engine && one.engine?.connect(other.engine);
    else {
      cut?.();
      cut = undefined;
    }
  };
  const update = () => setUp(hosts.every((host) => !host.state?.status.disconnected));
  const releases = hosts.flatMap((host) => [host.keepAlive(), host.subscribe(update)]);
  update();
  return () => {
    for (const release of releases) release();
    setUp(false);
  };
}
