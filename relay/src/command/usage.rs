//! The output after the start: an address that a person can type, and code to paste.

use gossipstore_relay_protocol::relay_url;
use libp2p::Multiaddr;

/// Returns a text that shows how to use the relay, or `None` if its address has no URL.
pub(crate) fn usage(address: &Multiaddr) -> Option<String> {
    let url = relay_url::from_multiaddress(&address.to_string())?.replace("127.0.0.1", "localhost");
    Some(format!(
        "\n\
         Stores reach this relay at {url}\n\
         \n  \
           import {{ GossipStore }} from '@gossipstore/core';\n\
         \n  \
           const store = await GossipStore.open('shopping', {{\n    \
             relays: ['{url}'],\n  \
           }});\n"
    ))
}
