/**
 * `queueMicrotask` for the whole package, the bindings of the engine included: the bundle takes
 * this instead of the global function, which the fake timers of Jest replace.
 */
const RESOLVED = /* @__PURE__ */ Promise.resolve();

export function queueMicrotask(callback: () => void): void {
  RESOLVED.then(callback);
}
