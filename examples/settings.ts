/** The relays of the site. An app of its own would write the address of its relay here. */
export const relays: string[] | undefined = import.meta.env.DEV
  ? ['ws://localhost:9091']
  : await fetch('../../settings.json')
      .then(async (response) => (await response.json()).relays)
      // A store remembers the relays of its last opening.
      .catch(() => undefined);
