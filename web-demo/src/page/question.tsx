// Asks before a change that cannot be taken back.

/** Runs a change, and says why it has failed. */
export type Change = (change: Promise<unknown>) => void;

export interface Asked {
  readonly text: string;
  readonly label: string;
  readonly change: () => Promise<unknown>;
}

export function Question({ asked, run, onEnd }: { asked: Asked; run: Change; onEnd: () => void }) {
  return (
    <>
      <span className="grow">{asked.text}</span>
      <button type="button" className="link" onClick={onEnd}>
        Cancel
      </button>
      <button type="button" className="button small" onClick={() => run(asked.change().finally(onEnd))}>
        {asked.label}
      </button>
    </>
  );
}
