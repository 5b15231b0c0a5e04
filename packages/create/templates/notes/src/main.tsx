import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { App } from './app';
import { Failure } from './ui/problem';

const root = createRoot(document.getElementById('app') as HTMLElement, {
  onUncaughtError(error) {
    console.error(error);
    root.render(<Failure error={error} />);
  },
});

root.render(
  <StrictMode>
    <App />
  </StrictMode>,
);
