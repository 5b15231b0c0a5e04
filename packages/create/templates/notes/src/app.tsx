import { Account } from '@gossipstore/core/account';
import { useAccount } from '@gossipstore/core/react';
import { DevicePage } from './account/device-page';
import { PhrasePage, useUnconfirmedPhrase } from './account/phrase-page';
import { StartPage } from './account/start-page';
import { accountOptions } from './data/account';
import { ErrorToast } from './ui/error-toast';
import { InvitationText } from './ui/invitation';
import { Failure } from './ui/problem';
import { useRoute } from './ui/route';
import { UpdatePrompt } from './ui/update-prompt';
import { Workspace } from './workspace';

export function App() {
  const { data: account, loading, error } = useAccount(() => Account.current(accountOptions));
  const [phrase, setPhrase] = useUnconfirmedPhrase();
  const { invitation, isDeviceLink } = useRoute();

  function renderPage() {
    if (error) return <Failure error={error} />;
    if (loading)
      return (
        <main className="empty">
          {invitation && (
            <h1>
              <InvitationText {...invitation} />
            </h1>
          )}
          Loading…
        </main>
      );
    if (isDeviceLink) return <DevicePage isSignedIn={account !== undefined} />;
    if (!account) return <StartPage onPhrase={setPhrase} />;
    if (phrase !== null) return <PhrasePage account={account} phrase={phrase} onConfirmed={() => setPhrase(null)} />;
    return <Workspace account={account} />;
  }

  return (
    <>
      {renderPage()}
      <aside className="toasts" aria-label="Messages" aria-live="polite">
        <ErrorToast />
        {/* Closing waits until the last keystroke is on the disk. */}
        <UpdatePrompt beforeReload={async () => account?.close()} />
      </aside>
    </>
  );
}
