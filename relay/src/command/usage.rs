//! The output after the start: an address that a person can type, and code to paste.

use gossipstore_relay_protocol::relay_url;
use libp2p::Multiaddr;

/// Returns a text that shows how to use the relay, or `None` if its address has no URL.
pub(crate) fn usage(address: &Multiaddr) -> Option<String> {
    let address = address.to_string().replace("/ip4/127.0.0.1/", "/dns4/localhost/");
    let url = relay_url::from_multiaddress(&address)?;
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

#[cfg(test)]
mod tests {
    #[test]
    fn names_only_the_first_loopback_address_localhost() {
        for (ip, url) in [
            ("127.0.0.1", "ws://localhost:9091\n"),
            ("127.0.0.12", "ws://127.0.0.12:9091\n"),
        ] {
            let text = super::usage(&format!("/ip4/{ip}/tcp/9091/ws").parse().unwrap()).unwrap();
            assert!(text.contains(url), "{text}");
        }
    }
}
