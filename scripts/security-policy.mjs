// The Content Security Policy of the site. All its pages share one origin, and so its secrets.
import { createHash } from 'node:crypto';

/** Returns the hash of a script or file, as a policy and Subresource Integrity write it. */
export const integrityOf = (content) => `sha256-${createHash('sha256').update(content).digest('base64')}`;

/** Lets a page run its own code and wasm, and talk to relays. Data of a peer can load nothing. */
export function withSecurityPolicy(html) {
  const scripts = Array.from(html.matchAll(/<script\b[^>]*>(.*?)<\/script>/gs), ([, code]) => code).filter(Boolean);
  const policy = [
    "default-src 'self'",
    ["script-src 'self' 'wasm-unsafe-eval'", ...scripts.map((code) => `'${integrityOf(code)}'`)].join(' '),
    // Photos, and the icons and fonts that Vite inlines.
    "img-src 'self' blob: data:; font-src 'self' data:",
    // The libraries for dragging and for editors insert style elements.
    "style-src 'self' 'unsafe-inline'",
    // The relays are a setting, which is read at run time.
    "connect-src 'self' ws: wss: http: https:",
    "object-src 'none'; base-uri 'none'; form-action 'none'",
  ].join('; ');
  return html.replace('<head>', `<head><meta http-equiv="Content-Security-Policy" content="${policy}">`);
}

/** The plugin for Vite. */
export const securityPolicy = {
  name: 'content-security-policy',
  apply: 'build',
  transformIndexHtml: { order: 'post', handler: withSecurityPolicy },
};
