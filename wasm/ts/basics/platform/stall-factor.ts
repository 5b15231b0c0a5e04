const KEY = Symbol.for('@gossipstore/core stall factor');

/**
 * Returns the factor for the two timeouts that take a stall for a failure: that of the leading tab,
 * and that of a ping. It is 1, except in the project's own tests. They raise it, so that a busy
 * machine causes neither a failover nor a second connection.
 */
export function stallFactor(): number {
  return (globalThis as { [KEY]?: number })[KEY] ?? 1;
}
