/** The option `ice`: STUN and TURN servers. */
import { checkOptions, invalidOptions } from '../basics/check.js';

export interface IceServer {
  /**
   * The server's address, such as `stun:stun.example.org:3478`. For `turn:` there may be several
   * addresses of one server.
   */
  urls: string | readonly string[];
  /** The user name, which `turn:` requires. */
  username?: string | undefined;
  /** The password, which `turn:` requires. */
  credential?: string | undefined;
}

/** Returns STUN and TURN servers whose credentials are valid for at least another hour. */
export type IceProvider = () => readonly IceServer[] | Promise<readonly IceServer[]>;

export interface CheckedIceServer {
  readonly urls: readonly string[];
  readonly username?: string | undefined;
  readonly credential?: string | undefined;
}

/** The setting for a function. It is equal in all tabs, whatever their credentials are. */
const PROVIDED: readonly CheckedIceServer[] = [{ urls: [] }];

export function checkIceOption(ice: readonly IceServer[] | IceProvider | undefined) {
  if (typeof ice === 'function') return { ice: PROVIDED, iceProvider: ice };
  return { ice: ice === undefined ? ice : checkIceList(ice), iceProvider: undefined };
}

/** Returns whether a setting stands for a function. */
export function isProvided(ice: readonly CheckedIceServer[] | undefined): boolean {
  return ice?.[0]?.urls.length === 0;
}

export function checkIceList(servers: readonly IceServer[]): CheckedIceServer[] {
  if (!Array.isArray(servers)) throw invalidOptions('open', '`ice` is not an array of servers');
  return servers.map(checkIce);
}

/**
 * Checks an ICE server now, because a browser would reject it only when the first peer is found.
 * Like browsers, it ignores properties that it does not know, which some providers add:
 * `credentialType`, or `url` beside `urls`. If `urls` is missing, an unknown property is probably a
 * misspelt name and is an error.
 */
function checkIce(server: IceServer): CheckedIceServer {
  const { urls, username, credential } = server?.urls
    ? server
    : checkOptions('open, `ice`', server, ['urls', 'username', 'credential']);
  const urlList = typeof urls === 'string' ? [urls] : urls;
  if (!Array.isArray(urlList) || urlList.length === 0) throw invalidOptions('open, `ice`', '`urls` names no server');
  for (const url of urlList) {
    if (typeof url !== 'string' || !/^(stun|turn)s?:[^/]/.test(url)) {
      throw invalidOptions('open, `ice`', `\`${String(url)}\` is not an address such as stun:stun.example.org:3478`);
    }
    if (url.startsWith('turn') && (typeof username !== 'string' || typeof credential !== 'string')) {
      throw invalidOptions('open, `ice`', `${url} needs \`username\` and \`credential\``);
    }
  }
  return { urls: [...urlList], username, credential };
}
