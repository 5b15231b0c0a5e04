//! Tests with peers that violate the protocol, and with environments without WebRTC.

use futures::{AsyncReadExt as _, AsyncWriteExt as _, StreamExt as _};
use js_sys::{Function, Promise, Reflect, Uint8Array};
use libp2p::{Stream, multiaddr::Protocol};
use wasm_bindgen::JsValue;
use wasm_bindgen_futures::JsFuture;
use wasm_bindgen_test::wasm_bindgen_test;

use crate::support::{Client, ECHO, Relay, SIGNALING, within};

const OFFER: u8 = 0;
const ANSWER: u8 = 1;
const CANDIDATE: u8 = 2;

/// Encodes a signalling message as specified.
fn signal(kind: u8, data: &str) -> Vec<u8> {
    let varint = |mut value: usize| {
        let mut bytes = Vec::new();
        while value >= 128 {
            bytes.push(value as u8 | 128);
            value >>= 7;
        }
        bytes.push(value as u8);
        bytes
    };
    let mut body = vec![8, kind, 18];
    body.extend(varint(data.len()));
    body.extend(data.as_bytes());
    [varint(body.len()), body].concat()
}

/// Returns the next message, or `None` when the other side has closed its half of the stream.
async fn receive(stream: &mut Stream) -> Option<(u8, String)> {
    let (mut length, mut shift) = (0, 0);
    loop {
        let mut byte = [0];
        if stream.read(&mut byte).await.expect("a message or the end") == 0 {
            return None;
        }
        length |= usize::from(byte[0] & 127) << shift;
        shift += 7;
        if byte[0] < 128 {
            break;
        }
    }
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.expect("a message");
    let text = body.iter().skip(3).skip_while(|byte| **byte >= 128).skip(1);
    Some((body[1], String::from_utf8(text.copied().collect()).unwrap()))
}

/// Returns a listener, and a client that has a circuit to it and writes its signalling messages by
/// hand.
async fn circuit() -> (Relay, Client, Client) {
    let relay = Relay::start();
    let (listener, _) = Client::listening(&relay).await;
    let mut hostile = Client::start();
    hostile.dial(relay.circuit().with(Protocol::P2p(listener.node.peer)));
    hostile.connected(listener.node.peer).await;
    (relay, listener, hostile)
}

#[wasm_bindgen_test]
async fn rejects_an_invalid_offer() {
    for (garbage, expected) in [
        (b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff".to_vec(), "Signaling"),
        (b"\x80\x80\x40".to_vec(), "Signaling"),
        (b"\x03\x12\x01\xff".to_vec(), "Signaling"),
        (b"\x00".to_vec(), "expected an SDP offer"),
        (signal(ANSWER, "v=0"), "expected an SDP offer"),
        (signal(CANDIDATE, "{}"), "expected an SDP offer"),
        (signal(OFFER, ""), "setRemoteDescription"),
        (signal(OFFER, "v=0\r\nwhatever"), "setRemoteDescription"),
    ] {
        let (_relay, mut listener, mut hostile) = circuit().await;
        let mut stream = hostile
            .streams
            .open_stream(listener.node.peer, SIGNALING)
            .await
            .unwrap();
        stream.write_all(&garbage).await.unwrap();
        stream.flush().await.unwrap();
        let error = listener.incoming_error().await;
        assert!(error.contains(expected), "{garbage:x?}: {error}");
        // The circuit must remain usable.
        assert_eq!(listener.connections(hostile.node.peer, false).len(), 1);
    }
}

#[wasm_bindgen_test]
async fn rejects_an_invalid_answer() {
    for (garbage, expected) in [
        (b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff\xff".to_vec(), "Signaling"),
        (signal(OFFER, "v=0"), "expected an SDP answer"),
        (signal(ANSWER, "v=1"), "setRemoteDescription"),
        (Vec::new(), "expected an SDP answer"),
    ] {
        let relay = Relay::start();
        let mut hostile = Client::start();
        let mut incoming = hostile.streams.accept(SIGNALING).unwrap();
        hostile.listen_on_circuit(&relay).await;
        let mut dialler = Client::start();
        dialler.dial(relay.direct_to(hostile.node.peer));
        let (_, mut stream) = within("an offer", incoming.next()).await.unwrap();
        let (kind, _) = within("an offer", receive(&mut stream)).await.unwrap();
        assert_eq!(kind, OFFER);
        stream.write_all(&garbage).await.unwrap();
        stream.close().await.unwrap();
        let error = dialler.dial_error().await;
        assert!(error.contains(expected), "{garbage:x?}: {error}");
    }
}

#[wasm_bindgen_test]
async fn a_dial_times_out_without_an_answer() {
    let relay = Relay::start();
    let mut silent = Client::start();
    let mut incoming = silent.streams.accept(SIGNALING).unwrap();
    silent.listen_on_circuit(&relay).await;
    let mut dialler = Client::with_short_handshake();
    dialler.dial(relay.direct_to(silent.node.peer));
    let stream = within("an offer", incoming.next()).await;
    let error = dialler.dial_error().await;
    assert!(error.contains("TimedOut"), "{error}");
    drop(stream);
}

#[wasm_bindgen_test]
async fn an_incoming_connection_times_out_without_an_offer() {
    let relay = Relay::start();
    let mut listener = Client::with_short_handshake();
    listener.listen_on_circuit(&relay).await;
    listener.listen(Protocol::WebRTC.into());
    listener.announced().await;
    let mut silent = Client::start();
    silent.dial(relay.circuit().with(Protocol::P2p(listener.node.peer)));
    silent.connected(listener.node.peer).await;
    let mut stream = silent.streams.open_stream(listener.node.peer, SIGNALING).await.unwrap();
    stream.flush().await.unwrap();
    let error = listener.incoming_error().await;
    assert!(error.contains("TimedOut"), "{error}");
}

#[wasm_bindgen_test]
async fn rejects_too_many_candidates() {
    let (_relay, mut listener, mut hostile) = circuit().await;
    let mut stream = hostile
        .streams
        .open_stream(listener.node.peer, SIGNALING)
        .await
        .unwrap();
    let peer = RawPeer::new().await;
    // Without the candidates of this peer, the other side continues to wait for some.
    let offer = peer.offer();
    let offer = offer
        .split_inclusive('\n')
        .filter(|line| !line.starts_with("a=candidate"));
    stream
        .write_all(&signal(OFFER, &offer.collect::<String>()))
        .await
        .unwrap();
    let unusable = r#"{"candidate":"candidate:1 1 udp 1 192.0.2.1 1 typ host","sdpMid":"nowhere"}"#;
    for data in ["null", "\"\"", unusable].into_iter().cycle().take(200) {
        // The other side may have closed the stream already.
        let _ = stream.write_all(&signal(CANDIDATE, data)).await;
    }
    let _ = stream.flush().await;
    let error = listener.incoming_error().await;
    assert!(error.contains("too many ICE candidates"), "{error}");
}

#[wasm_bindgen_test]
async fn a_dial_fails_if_the_peer_accepts_no_direct_connections() {
    let relay = Relay::start();
    let mut other = Client::start();
    other.listen_on_circuit(&relay).await;
    let mut dialler = Client::start();
    dialler.dial(relay.direct_to(other.node.peer));
    let error = dialler.dial_error().await;
    assert!(error.contains("Refused"), "{error}");
}

#[wasm_bindgen_test]
async fn a_dial_fails_without_a_circuit() {
    let relay = Relay::start();
    let mut dialler = Client::start();
    let nobody = libp2p::PeerId::random();
    for address in [
        relay.direct_to(nobody),
        format!("/webrtc/p2p/{nobody}").parse().unwrap(),
    ] {
        dialler.dial(address);
        let error = dialler.dial_error().await;
        assert!(error.contains("NoCircuit"), "{error}");
    }
}

/// Removes the browser's WebRTC while it exists.
struct WithoutWebRtc(JsValue);

impl WithoutWebRtc {
    fn webrtc() -> Self {
        let name = "RTCPeerConnection".into();
        let real = Reflect::get(&js_sys::global(), &name).unwrap();
        Reflect::delete_property(&js_sys::global(), &name).unwrap();
        Self(real)
    }
}

impl Drop for WithoutWebRtc {
    fn drop(&mut self) {
        Reflect::set(&js_sys::global(), &"RTCPeerConnection".into(), &self.0).unwrap();
    }
}

#[wasm_bindgen_test]
async fn reports_missing_webrtc_support() {
    let relay = Relay::start();
    let (listener, address) = Client::listening(&relay).await;
    let without = WithoutWebRtc::webrtc();
    let mut client = Client::start();
    client.dial(address.clone());
    let error = client.dial_error().await;
    assert!(error.contains("Unsupported"), "{error}");
    let error = client
        .node
        .query(|swarm| swarm.listen_on(Protocol::WebRTC.into()))
        .await;
    assert!(format!("{error:?}").contains("Unsupported"), "{error:?}");

    // WebRTC may also disappear after a listener was started.
    let mut raw = Client::start();
    raw.dial(relay.circuit().with(Protocol::P2p(listener.node.peer)));
    raw.connected(listener.node.peer).await;
    let mut stream = raw.streams.open_stream(listener.node.peer, SIGNALING).await.unwrap();
    stream.flush().await.unwrap();
    let mut listener = listener;
    let error = listener.incoming_error().await;
    assert!(error.contains("Unsupported"), "{error}");
    drop(without);
    client.dial(address);
    client.direct().await;
}

/// A peer connection of the browser that is used without this crate.
struct RawPeer(JsValue);

impl RawPeer {
    async fn new() -> Self {
        Self::run(
            "return (async () => {
               const peer = new RTCPeerConnection();
               peer.init = peer.createDataChannel('init');
               const gathered = new Promise((resolve) => {
                 peer.onicegatheringstatechange = () => peer.iceGatheringState === 'complete' && resolve();
               });
               await peer.setLocalDescription();
               await gathered;
               return peer;
             })()",
            &[],
        )
        .await
        .map(Self)
        .unwrap()
    }

    fn offer(&self) -> String {
        let description = Reflect::get(&self.0, &"localDescription".into()).unwrap();
        Reflect::get(&description, &"sdp".into()).unwrap().as_string().unwrap()
    }

    /// Runs a JavaScript function body with the arguments `a` and `b`.
    fn run(script: &str, arguments: &[&JsValue]) -> JsFuture {
        let array = arguments.iter().copied().cloned().collect::<js_sys::Array>();
        let result = Function::new_with_args("a, b", script).apply(&js_sys::global(), &array);
        JsFuture::from(Promise::resolve(&result.expect("a promise")))
    }

    /// Connects to `listener` with hand-written signalling messages.
    async fn connect(hostile: &mut Client, listener: &Client) -> Self {
        let peer = Self::new().await;
        let mut stream = hostile
            .streams
            .open_stream(listener.node.peer, SIGNALING)
            .await
            .unwrap();
        stream.write_all(&signal(OFFER, &peer.offer())).await.unwrap();
        let (kind, answer) = receive(&mut stream).await.expect("an answer");
        assert_eq!(kind, ANSWER);
        Self::run(
            "return a.setRemoteDescription({ type: 'answer', sdp: b })",
            &[&peer.0, &answer.into()],
        )
        .await
        .unwrap();
        let mut opened = Self::run(
            "return new Promise((resolve) => a.init.readyState === 'open' ? resolve() : (a.init.onopen = resolve))",
            &[&peer.0],
        );
        loop {
            let message = std::pin::pin!(receive(&mut stream));
            match futures::future::select(opened, message).await {
                futures::future::Either::Left(_) => return peer,
                // Firefox opens the channel only after the other side has accepted it, and by then
                // the other side has already closed the stream. Chromium opens it earlier.
                futures::future::Either::Right((None, unopened)) => {
                    unopened.await.unwrap();
                    return peer;
                }
                futures::future::Either::Right((Some((_, candidate)), unopened)) => {
                    Self::run("return a.addIceCandidate(JSON.parse(b))", &[&peer.0, &candidate.into()])
                        .await
                        .unwrap();
                    opened = unopened;
                }
            }
        }
    }

    /// Opens a channel and sends these messages on it. Resolves to the received data when the
    /// channel closes.
    fn send(&self, messages: &JsValue) -> JsFuture {
        Self::run(
            "return new Promise((resolve) => {
               const channel = a.createDataChannel(''), came = [];
               channel.binaryType = 'arraybuffer';
               channel.onmessage = ({ data }) => came.push([...new Uint8Array(data)].join());
               channel.onclose = () => resolve(came.join(' '));
               channel.onopen = async () => {
                 for (const message of b) {
                   while (channel.bufferedAmount > 1e6) await new Promise((resolve) => setTimeout(resolve, 5));
                   if (channel.readyState === 'open') channel.send(message);
                 }
               };
             })",
            &[&self.0, messages],
        )
    }
}

/// Returns the multistream handshake for the tests' protocol, in one frame.
fn negotiation() -> JsValue {
    let bytes = b"\x13/multistream/1.0.0\n\x08/echo/1\n";
    let mut frame = vec![bytes.len() as u8 + 2, 18, bytes.len() as u8];
    frame.extend(bytes);
    Uint8Array::from(&frame[..]).into()
}

const RESET: &str = "2,8,2";

#[wasm_bindgen_test]
async fn invalid_data_resets_only_its_own_stream() {
    let (_relay, mut listener, mut hostile) = circuit().await;
    let peer = RawPeer::connect(&mut hostile, &listener).await;
    let mut incoming = listener.streams.accept(ECHO).unwrap();
    let mut healthy = None;
    let bytes = |bytes: &[u8]| JsValue::from(Uint8Array::from(bytes));
    for garbage in [
        JsValue::from_str("text"),
        bytes(&[0xff; 10]),
        bytes(&[2, 0x12, 9]),
        Uint8Array::new_with_length(100_000).fill(0x81, 0, 100_000).into(),
    ] {
        let closed = peer.send(&js_sys::Array::of2(&negotiation(), &garbage));
        let (received, stream) = within("the reset", futures::future::join(closed, incoming.next())).await;
        let received = received.unwrap().as_string().unwrap();
        assert!(received.ends_with(RESET), "{garbage:?}: {received}");
        let (_, mut stream) = stream.unwrap();
        let error = stream.read_to_end(&mut Vec::new()).await.unwrap_err();
        assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
        healthy = Some(stream);
    }
    drop(healthy);
    assert_eq!(listener.connections(hostile.node.peer, true).len(), 1);
}

#[wasm_bindgen_test]
async fn resets_a_stream_with_too_much_unread_data() {
    let (_relay, mut listener, mut hostile) = circuit().await;
    let peer = RawPeer::connect(&mut hostile, &listener).await;
    let mut incoming = listener.streams.accept(ECHO).unwrap();
    let mut frame = vec![0; 16 * 1024];
    frame[..5].copy_from_slice(&[0xfe, 0x7f, 0x12, 0xfb, 0x7f]);
    let frame = Uint8Array::from(&frame[..]);
    let messages = js_sys::Array::of1(&negotiation());
    for _ in 0..1_100 {
        messages.push(&frame);
    }
    let closed = peer.send(&messages);
    let (received, stream) = within("the reset", futures::future::join(closed, incoming.next())).await;
    assert!(received.unwrap().as_string().unwrap().ends_with(RESET));
    let error = stream.unwrap().1.read(&mut [0; 1]).await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionAborted);
}

#[wasm_bindgen_test]
async fn closes_channels_over_the_limit() {
    let (_relay, listener, mut hostile) = circuit().await;
    let peer = RawPeer::connect(&mut hostile, &listener).await;
    // The channels send no data, so the listener's swarm cannot negotiate any of them.
    let closed = RawPeer::run(
        "return new Promise((resolve) => {
           for (let count = 0; count < 400; count++) a.createDataChannel('').onclose = resolve;
         })",
        &[&peer.0],
    );
    within("a closed channel", closed).await.unwrap();
    assert_eq!(listener.connections(hostile.node.peer, true).len(), 1);
}

#[wasm_bindgen_test]
async fn accepts_streams_on_channels_with_any_label() {
    let (_relay, mut listener, mut hostile) = circuit().await;
    let peer = RawPeer::connect(&mut hostile, &listener).await;
    let mut incoming = listener.streams.accept(ECHO).unwrap();
    let script = "const channel = a.createDataChannel('a later version');
                  channel.onopen = () => { channel.send(b); }; return channel";
    let channel = RawPeer::run(script, &[&peer.0, &negotiation()]).await.unwrap();
    let (from, stream) = within("a stream", incoming.next()).await.unwrap();
    assert_eq!(from, hostile.node.peer);
    drop((stream, channel));
}
