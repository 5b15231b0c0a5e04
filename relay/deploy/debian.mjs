// Builds the Debian package of the relay. Its programs are static, so it has no dependencies.
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { run } from '../../scripts/console.mjs';
import { LICENCES, programNames, ROOT } from '../../scripts/paths.mjs';

const UNIT = 'gossipstore-relay.service';
const CONFIG = '/etc/gossipstore/relay.toml';

/** Returns a maintainer script. The relay is started by its operator, who configures it first. */
const script = (action, commands) => `#!/bin/sh
set -e
if [ "$1" = ${action} ] && [ -d /run/systemd/system ]; then ${commands}; fi
`;

/** Packs the programs of the folder `programs` into a file in the folder `into`. */
export async function packDebian({ programs, version, architecture, into }) {
  const root = mkdtempSync(join(tmpdir(), 'gossipstore-deb-'));
  const add = (path, content, mode = 0o644) => {
    mkdirSync(dirname(join(root, path)), { recursive: true, mode: 0o755 });
    writeFileSync(join(root, path), content, { mode });
  };
  const beside = (name) => readFileSync(new URL(name, import.meta.url));
  try {
    chmodSync(root, 0o755);
    for (const name of programNames('linux')) add(`usr/bin/${name}`, readFileSync(join(programs, name)), 0o755);
    add(`usr/lib/systemd/system/${UNIT}`, beside(UNIT));
    // It may contain secrets. systemd passes it to the relay.
    add(CONFIG, beside('relay.toml'), 0o600);
    add('usr/share/doc/gossipstore-relay/copyright', LICENCES.map((name) => readFileSync(join(ROOT, name))).join('\n'));
    add('DEBIAN/conffiles', `${CONFIG}\n`);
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
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}
