// The page of a device that has scanned the code of `add-device.tsx`.
import { GossipStoreError } from '@gossipstore/core';
import { Account } from '@gossipstore/core/account';
import { useEffect, useState } from 'react';
import { accountOptions } from '../data/account';
import { Form } from '../ui/form';
import { hrefOf } from '../ui/route';

export function DevicePage({ isSignedIn }: { isSignedIn: boolean }) {
  // `signIn` removes the link from the address.
  const [link, setLink] = useState(location.href);
  useEffect(() => {
    const takeNewLink = () => location.hash.startsWith('#device=') && setLink(location.href);
    addEventListener('hashchange', takeNewLink);
    return () => removeEventListener('hashchange', takeNewLink);
  }, []);
  const [words, setWords] = useState<readonly string[]>();

  async function signIn() {
    try {
      await Account.signIn({ ...accountOptions, link, onWords: setWords });
      location.replace(hrefOf());
    } catch (error) {
      setWords(undefined);
      const isDeclined = error instanceof GossipStoreError && error.code === 'NotAllowed';
      throw isDeclined ? 'Your other device has declined. Show a new code there.' : error;
    }
  }

  return (
    <main className="sheet stack">
      <h1>Add this device</h1>
      {isSignedIn && !words ? (
        <p>This device is signed in already. To use another account, sign out first.</p>
      ) : (
        // It needs a click, because the link may lead to a stranger's account.
        <Form submit="Sign in on this device" onSubmit={signIn}>
          <p>
            {words
              ? 'Check that your other device shows these words, and confirm there.'
              : 'Go on only if you have just scanned your own device. The sender of such a link can read all that you write.'}
          </p>
          {words && (
            <p className="phrase" translate="no">
              {words.join(' ')}
            </p>
          )}
        </Form>
      )}
      <a className="button" href={location.pathname}>
        Cancel
      </a>
    </main>
  );
}
