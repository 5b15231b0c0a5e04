import { Account } from '@gossipstore/core/account';
import { useState } from 'react';
import { accountOptions } from '../data/account';
import cover from '../note/welcome.webp';
import { Field, Form, PhraseField } from '../ui/form';
import { InvitationText } from '../ui/invitation';
import { Failure } from '../ui/problem';
import { useRoute } from '../ui/route';

export function StartPage({ onPhrase }: { onPhrase(phrase: string | null): void }) {
  const { invitation } = useRoute();
  const [isNew, setNew] = useState(true);

  async function signUp(name: string) {
    const { phrase } = await Account.create({ ...accountOptions, name });
    onPhrase(phrase);
  }

  async function signIn(phrase: string) {
    onPhrase(null);
    await Account.signIn({ ...accountOptions, phrase });
  }

  if (!accountOptions.relays) {
    return <Failure error="This app has found no relay. Reload when you are online, or set one as its README says." />;
  }
  return (
    <main className="sheet stack">
      <img className="cover" src={cover} alt="" />
      <h1>{invitation ? <InvitationText {...invitation} /> : 'Notes that stay yours'}</h1>
      <p>Write alone or together, online or not. You need no email address, and no server can read your notes.</p>
      {isNew ? (
        <Form key="new" submit="Create account" onSubmit={({ name }) => signUp(name)}>
          <Field label="Your name" name="name" autoComplete="given-name" maxLength={32} />
        </Form>
      ) : (
        <Form submit="Sign in" onSubmit={({ phrase }) => signIn(phrase)}>
          <PhraseField />
          <p>Or open your account on your other device, press “Add a device”, and scan its code.</p>
        </Form>
      )}
      <button type="button" className="link" onClick={() => setNew(!isNew)}>
        {isNew ? 'I have an account' : 'I am new here'}
      </button>
    </main>
  );
}
