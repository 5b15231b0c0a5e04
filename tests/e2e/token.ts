// The backend of an application with a login.
import { createHmac } from 'node:crypto';

const SECRET = 'the-secret-of-the-backend-in-these-tests';

/** The options of a relay that requires its tokens. */
export const WITH_TOKENS = `--token-secret=${SECRET} --token-audience=relay`;

export function issueToken(sub: string, seconds = 600, aud = 'relay'): string {
  const iat = Date.now() / 1_000;
  const encode = (part: object) => Buffer.from(JSON.stringify(part)).toString('base64url');
  const signed = `${encode({ alg: 'HS256' })}.${encode({ sub, aud, iat, exp: iat + seconds })}`;
  return `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`;
}
