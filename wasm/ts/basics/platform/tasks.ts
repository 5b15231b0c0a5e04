/** Yields to the event loop without a timer, so fake timers of a test cannot stop the package. */

interface Port extends MessagePort {
  ref?(): void;
  unref?(): void;
}

interface Scope {
  /** Fake ones have a `clock`, or are mock functions. */
  setImmediate?: ((callback: () => void) => void) & { clock?: unknown; mock?: unknown };
  MessageChannel?: typeof MessageChannel;
  process?: { getBuiltinModule?(id: 'node:worker_threads'): Pick<Scope, 'MessageChannel'> };
}

const { setImmediate: immediate } = globalThis as Scope;
const callbacks: (() => void)[] = [];
/** Each call of `whenIdle` has a task of its own, which is no work. */
let idleWaiters = 0;
let channel: { readonly port1: Port; readonly port2: Port } | undefined;

/** Calls `callback` in a task of its own, after those that were posted before. */
export function postTask(callback: () => void): void {
  callbacks.push(callback);
  // Unlike a channel, it lets Node read its sockets between two tasks.
  if (immediate && !immediate.clock && !immediate.mock) {
    immediate(runNext);
    return;
  }
  const scope = globalThis as Scope;
  const Channel = scope.MessageChannel ?? scope.process?.getBuiltinModule?.('node:worker_threads').MessageChannel;
  channel ??= Channel && new Channel();
  if (!channel) {
    setTimeout(runNext);
    return;
  }
  channel.port1.onmessage ??= runNext;
  channel.port1.ref?.();
  channel.port2.postMessage(undefined);
}

export function nextTask(): Promise<void> {
  return new Promise(postTask);
}

/** Resolves in a task after which neither the engine nor the facade has work left that yielded. */
export async function whenIdle(): Promise<void> {
  idleWaiters += 1;
  do await nextTask();
  while (callbacks.length >= idleWaiters);
  idleWaiters -= 1;
}

function runNext(): void {
  const callback = callbacks.shift();
  // In Node, the port would keep the process running.
  if (callbacks.length === 0) channel?.port1.unref?.();
  callback?.();
}
