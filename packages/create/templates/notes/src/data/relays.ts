// `npm run dev` starts a relay and sets this variable.
const relay: string | undefined = import.meta.env.VITE_RELAY;

export const relays = relay ? [relay] : undefined;
