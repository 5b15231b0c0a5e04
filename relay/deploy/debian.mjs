// Builds the Debian package of the relay. Its programs are static, so it has no dependencies.
import { chmodSync, mkdirSync, mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { run } from '../../scripts/console.mjs';
import { LICENCES, programNames, ROOT } from '../../scripts/paths.mjs';

const UNIT = 'gossipstore-relay.service';
const SETTINGS = ['relay.toml', 'relay.env'];

/** Returns a maintainer script. The relay is started by its operator, who configures it first. */
const script = (action, commands) => `#!/bin/sh
set -e
if [ "$1" = ${action} ] && [ -d /run/systemd/system ]; then ${commands}; fi
`;

/** Packs the programs of the folder `programs` into a file in the folder `into`. */
export async function packDebian({ programs, version, architecture, into }) {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'gossipstore-deb-'));
  const root = folder.path;
  const add = (path, content, mode = 0o644) => {
    mkdirSync(dirname(join(root, path)), { recursive: true, mode: 0o755 });
    writeFileSync(join(root, path), content, { mode });
  };
  const beside = (name) => readFileSync(new URL(name, import.meta.url));
  chmodSync(root, 0o755);
  for (const name of programNames('linux')) add(`usr/bin/${name}`, readFileSync(join(programs, name)), 0o755);
  add(`usr/lib/systemd/system/${UNIT}`, beside(UNIT));
  // They may contain secrets. systemd passes them to the relay.
  for (const name of SETTINGS) add(`etc/gossipstore/${name}`, beside(name), 0o600);
  for (const name of ['alerts.yml', 'grafana.json', 'haproxy.cfg'])
    add(`usr/share/gossipstore-relay/${name}`, beside(name));
  add('usr/share/doc/gossipstore-relay/copyright', LICENCES.map((name) => readFileSync(join(ROOT, name))).join('\n'));
  add('DEBIAN/conffiles', SETTINGS.map((name) => `/etc/gossipstore/${name}\n`).join(''));
  add('DEBIAN/postinst', script('configure', `systemctl daemon-reload; systemctl try-restart ${UNIT}`), 0o755);
  add('DEBIAN/prerm', script('remove', `systemctl disable --now ${UNIT}`), 0o755);
  add(
    'DEBIAN/control',
    `Package: gossipstore-relay
Version: ${version}
Architecture: ${architecture}
Section: net
Priority: optional
Maintainer: The GossipStore authors
Description: relay and command line for GossipStore
 Connects the members of a store, and keeps an encrypted copy for them.
`,
  );
  await run('Debian package', 'dpkg-deb', ['--root-owner-group', '--build', root, into], { remedy: 'install dpkg' });
}
