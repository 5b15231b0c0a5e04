//! The calls of `@gossipstore/core/account`. `root` is the entropy of a phrase, or a secret.

use gossipstore_core::{
    id::MemberId,
    membership::{OperationId, Ticket, read_operations},
};
use gossipstore_net::{
    AccountStore, Authority, ChangeOptions, FirstSignIn, Handle, Invitation, ListedMember, LockOutOptions, LockedOut,
    NewMember, Root, Sighting, Slot, unite_relays,
};
use js_sys::{Array, Promise};
use serde::{Deserialize, Serialize};
use tsify::Tsify;
use wasm_bindgen::prelude::*;

use super::{WasmStore, members::id_of};
use crate::{
    convert::{self, Bytes, InputBytes},
    error::Failure,
    invitation::{membership_of, secret_of},
    promise::promise,
};

/// A call of an account. Up to `OnLockedOut` it goes to the account's own store, and the others to
/// one of its stores. The flag at the end of a lock-out says whether to skip silent relays.
#[derive(Deserialize, Tsify)]
#[serde(rename_all = "camelCase")]
enum AccountCall {
    /// The root, and whether the account need not exist. Replies with a membership.
    Find(InputBytes, bool),
    /// The root, which is empty after a link, and whether the account need not exist.
    SignInFirst(InputBytes, bool),
    SignIn(InputBytes),
    /// Replies with [`AccountList`].
    List,
    /// The name, the relays, and an invitation or the reply to `Member`. Replies with the slot.
    Add(String, Vec<String>, Option<String>, Option<(String, String)>),
    /// Keys, each with its text, or without one to delete it.
    SetHints(Vec<(String, Option<String>)>),
    /// A slot, and the fields of a `Sighting`.
    Record(String, Vec<String>, bool),
    /// A slot, and a later invitation to its store.
    AddTicket(String, String),
    /// The root, and whether to resume the last lock-out. Replies with the relays that confirm it.
    BeginLockOut(InputBytes, bool, bool),
    /// The root and a slot. Replies with the authority, and whether the store is shared.
    Authority(InputBytes, String),
    /// The slot, and the reply to `LockOut`.
    OnLockedOut(String, InputBytes),
    /// Replies with the membership and its generation.
    Member,
    /// The membership and the tickets of an [`AccountEntry`].
    UseKeys(String, Option<InputBytes>),
    /// Replies with these relays and the open store's, each once.
    UniteRelays(Vec<String>),
    /// The reply to `Authority`, the account's relays, and whether it is the first pass. Replies
    /// with the rekey, and the relays that confirm it.
    LockOut(String, bool, Vec<String>, bool, bool),
    /// The authority, the next owner, and whether to force it.
    HandOver(String, String, bool),
    Visit,
}

#[derive(Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct AccountList {
    /// Whether the list has arrived.
    is_complete: bool,
    /// The oldest first.
    stores: Vec<AccountEntry>,
    /// The hints that are text, each as its key and its value.
    hints: Vec<[String; 2]>,
}

#[derive(Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct AccountEntry {
    slot: String,
    id: String,
    name: String,
    is_exposed: bool,
    membership: String,
    tickets: Bytes,
    /// The relays to open it with, and those of its entry.
    relays: Vec<String>,
    first_relays: Vec<String>,
    /// Whether its entry names a relay of the account.
    follows_account: bool,
    /// Whether a device that has the store needs `relays` in place of those that it remembers.
    has_moved: bool,
    /// Whether it may also be at a relay of the account that `relays` lacks.
    omits_own_relay: bool,
}

/// The values that follow from a root without a network.
#[derive(Serialize, Tsify)]
#[serde(rename_all = "camelCase")]
struct RootValues {
    id: String,
    /// The membership with which `Find` is called.
    stranger: String,
    storage_key: Bytes,
}

/// Derives the values of a root. `random` has 32 bytes, and `salt` is that of the device.
#[wasm_bindgen(js_name = readRoot, unchecked_return_type = "RootValues")]
pub fn read_root(root: &[u8], random: &[u8], salt: &str) -> Result<JsValue, Failure> {
    let root = Root::new(root);
    convert::to_js(&RootValues {
        id: root.id().to_string(),
        stranger: root.stranger(secret_of(random)?).to_text(),
        storage_key: Bytes(root.storage_key(salt.as_bytes()).bytes()[..].into()),
    })
}

/// Returns whether an invitation leads to the store of a membership.
#[wasm_bindgen(js_name = isInvitationTo)]
pub fn is_invitation_to(membership: &str, invitation: &str) -> Result<bool, Failure> {
    Ok(membership_of(membership)?.matches(&Invitation::decode(invitation)?))
}

/// Returns the id of the member of a membership. That derives its keys, so a list leaves it out.
#[wasm_bindgen(js_name = memberOf)]
pub fn member_of(membership: &str) -> Result<String, Failure> {
    Ok(MemberId::of(&membership_of(membership)?.keys().identity()).to_string())
}

#[wasm_bindgen]
impl WasmStore {
    /// Executes a call of an account. Its changes are durable when it resolves.
    #[wasm_bindgen(unchecked_return_type = "Promise<unknown>")]
    pub fn account(
        &self,
        #[wasm_bindgen(unchecked_param_type = "AccountCall")] call: JsValue,
    ) -> Result<Promise, Failure> {
        let (handle, call) = (self.handle()?.clone(), convert::from_js(call)?);
        Ok(promise(execute(handle, call)))
    }
}

async fn execute(handle: Handle, call: AccountCall) -> Result<JsValue, Failure> {
    let (account, members) = (handle.account(), handle.members());
    match call {
        AccountCall::Find(root, creates) => {
            return Ok(account.find(&root_of(&root), creates).await?.to_text().into());
        }
        AccountCall::SignIn(root) => account.sign_in(&root_of(&root)).await?,
        AccountCall::SignInFirst(bytes, creates) => {
            let root = &root_of(&bytes);
            let proof = match creates {
                _ if bytes.0.is_empty() => FirstSignIn::Link,
                true => FirstSignIn::Create(root),
                false => FirstSignIn::Root(root),
            };
            account.sign_in_first(proof).await?;
        }
        AccountCall::SetHints(hints) => {
            let to_bytes = |(key, text): (String, Option<String>)| (key, text.map(|text| text.as_bytes().into()));
            account.set_hints(hints.into_iter().map(to_bytes).collect()).await?;
        }
        AccountCall::Record(slot, new_relays, is_shared) => {
            let sighting = Sighting { new_relays, is_shared };
            account.record(slot_of(&slot)?, sighting).await?;
        }
        AccountCall::AddTicket(slot, text) => {
            account
                .add_ticket(slot_of(&slot)?, Invitation::decode(&text)?.ticket)
                .await?;
        }
        AccountCall::List => {
            let is_complete = account.is_complete();
            let list = account.list().await;
            let hints = list.hints.iter();
            return convert::to_js(&AccountList {
                is_complete,
                stores: list.stores.into_iter().map(entry_of).collect(),
                hints: hints
                    .filter_map(|(key, value)| Some([key.clone(), str::from_utf8(value).ok()?.into()]))
                    .collect(),
            });
        }
        AccountCall::Add(name, relays, invitation, adopted) => {
            let member = match (invitation, adopted) {
                (Some(text), _) => NewMember::Invited(Invitation::decode(&text)?.into()),
                (_, Some((text, generation))) => {
                    NewMember::Adopted(membership_of(&text)?.into(), hex(&generation)? as u64)
                }
                _ => NewMember::Owner,
            };
            return Ok(account.add(&name, member, relays).await?.to_string().into());
        }
        AccountCall::BeginLockOut(root, resumes, skip_silent_relays) => {
            let options = LockOutOptions {
                skip_silent_relays,
                is_first_pass: false,
            };
            return convert::to_js(&account.lock_out(&root_of(&root), resumes, options).await?);
        }
        AccountCall::Authority(root, slot) => {
            let member = account.member(&root_of(&root), slot_of(&slot)?).await?;
            return Ok(Array::of2(&member.authority.to_text().into(), &member.is_shared.into()).into());
        }
        AccountCall::OnLockedOut(slot, rekey) => {
            for rekey in read_operations(&rekey.0).map_err(Failure::internal)? {
                account.on_locked_out(slot_of(&slot)?, &rekey).await?;
            }
        }
        AccountCall::Member => {
            return convert::to_js(&[handle.membership().to_text(), format!("{:x}", handle.generation())]);
        }
        AccountCall::UniteRelays(more) => return convert::to_js(&unite_relays(handle.membership().relays, &more)),
        AccountCall::UseKeys(text, tickets) => {
            members.use_keys(&membership_of(&text)?)?;
            members.keep_tickets(&tickets.map_or_default(|bytes| Ticket::decode_all(&bytes.0)))?;
        }
        AccountCall::LockOut(authority, is_shared, account_relays, is_first_pass, skip_silent_relays) => {
            let authority = authority_of(&authority)?;
            let member = ListedMember {
                authority,
                is_shared,
                account_relays,
            };
            let options = LockOutOptions {
                skip_silent_relays,
                is_first_pass,
            };
            let LockedOut { rekey, relays } = members.lock_out(&member, options).await?;
            let rekey = convert::to_js(&Bytes(rekey.bytes().into()))?;
            return Ok(Array::of2(&rekey, &convert::to_js(&relays)?).into());
        }
        AccountCall::HandOver(authority, successor, force) => {
            members
                .hand_over_with(authority_of(&authority)?, id_of(&successor)?, ChangeOptions { force })
                .await?;
        }
        AccountCall::Visit => members.visit().await?,
    }
    Ok(JsValue::UNDEFINED)
}

fn entry_of(store: AccountStore) -> AccountEntry {
    AccountEntry {
        slot: store.slot.to_string(),
        id: store.membership.store.to_string(),
        name: store.name,
        is_exposed: store.is_exposed,
        membership: store.membership.to_text(),
        tickets: Bytes(Ticket::encode_all(&store.tickets).into()),
        relays: store.relays,
        first_relays: store.membership.relays,
        follows_account: store.follows_account,
        has_moved: store.has_moved,
        omits_own_relay: store.omits_own_relay,
    }
}

fn root_of(bytes: &InputBytes) -> Root {
    Root::new(&bytes.0)
}

fn authority_of(text: &str) -> Result<Authority, Failure> {
    Authority::from_text(text).ok_or_else(|| Failure::internal("an authority is damaged"))
}

fn slot_of(text: &str) -> Result<Slot, Failure> {
    Ok(OperationId(hex(text)?.to_be_bytes()))
}

fn hex(text: &str) -> Result<u128, Failure> {
    u128::from_str_radix(text, 16).map_err(Failure::internal)
}
