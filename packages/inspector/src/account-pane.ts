// The account that a store was opened with, and its other stores.
import type { Account, AccountStore } from '@gossipstore/core/account';
import { html, nothing } from 'lit';
import { plural } from './format.js';
import { type Pane, table } from './pane.js';
import type { Store } from './store.js';

export class AccountPane implements Pane {
  readonly #account: Account;
  readonly #store: Store;

  constructor(account: Account, store: Store) {
    this.#account = account;
    this.#store = store;
  }

  render() {
    const { id, status, name, encrypted, stores } = this.#account;
    const facts = {
      Status: status,
      Name: name ?? 'none',
      Id: html`<code>${id.slice(0, 6)}</code>`,
      'Encrypted on this device': encrypted ? 'yes' : 'no',
    };
    const exposed = stores.current.filter(({ exposed }) => exposed).length;
    const warning = html`<p class="problem"><b>Devices that were signed out can still use ${plural(exposed, 'store')}.</b>
      Call <code>signOutOthers</code> with <code>resume: true</code>.</p>`;
    return html`${exposed > 0 ? warning : nothing}
      <table><tbody>${Object.entries(facts).map(([name, fact]) => html`<tr><th scope="row">${name}</th><td>${fact}</td></tr>`)}</tbody></table>
      <h3>Stores</h3>
      ${table(
        ['store', 'hidden', 'exposed'],
        stores.current.map((store) => this.#row(store)),
        stores.loaded ? 'The account has no stores.' : `The list cannot be read while the account is ${status}.`,
      )}`;
  }

  #row({ id, name, hidden, exposed }: AccountStore) {
    return html`<tr>
      <th scope="row">${name} <span class="soft">${id === this.#store.id ? 'this store' : ''}</span></th>
      <td>${hidden ? 'yes' : 'no'}</td>
      <td>${exposed ? 'yes' : 'no'}</td>
    </tr>`;
  }
}
