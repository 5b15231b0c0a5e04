import { useEffect, useState } from 'react';
import { Problem } from './problem';

/** Shows each error that no component has handled, such as that of a write without `await`. */
export function ErrorToast() {
  const [error, setError] = useState<unknown>();
  useEffect(() => {
    const mounted = new AbortController();
    addEventListener('error', (event) => setError(event.error), { signal: mounted.signal });
    addEventListener('unhandledrejection', (event) => setError(event.reason), { signal: mounted.signal });
    return () => mounted.abort();
  }, []);
  if (!error) return null;
  return (
    <div className="toast">
      <Problem error={error} />
      <button type="button" className="button" onClick={() => setError(undefined)}>
        Dismiss
      </button>
    </div>
  );
}
