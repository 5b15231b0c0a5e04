//! A plain libp2p peer, which shows no token.

use gossipstore_relay::{TokenKeys, TokenOptions};

use super::client::{Client, options, start_with};

#[tokio::test]
async fn a_peer_without_a_token_gets_no_service_and_is_disconnected() {
    let mut options = options();
    options.admission.tokens = Some(TokenOptions::new(
        TokenKeys::Secrets(vec!["s".repeat(32)]),
        "relay".into(),
    ));
    let relay = start_with(options).await;
    let [mut registering, mut searching, mut reserving] = [(); 3].map(|()| Client::new(&relay));
    for client in [&mut registering, &mut searching, &mut reserving] {
        client.connect().await;
    }
    // libp2p reports no end of a request whose connection is closed.
    let served = async {
        tokio::select! {
            Ok(_) = registering.register("store", None) => "a registration",
            Ok(_) = searching.discover(Some("store"), None, None) => "a search",
            Some(_) = reserving.reserve() => "a reservation",
            else => std::future::pending().await,
        }
    };
    let mut last = Client::new(&relay);
    last.connect().await;
    tokio::select! {
        service = served => panic!("it has got {service}"),
        () = last.until_disconnected() => {}
    }
}
