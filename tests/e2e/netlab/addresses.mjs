// The public addresses of the laboratory. All are reserved for documentation (RFC 5737, RFC 3849).

/** The server has `.1`, its TURN server `.2`, and router N `.(100 + N)`. */
export const INTERNET = '203.0.113';
export const INTERNET6 = '2001:db8';

/** The name of the server. */
export const DOMAIN = 'relay.example.org';
