//! TLS to the database, by the settings of its URL.

use std::{io, path::Path, sync::Arc};

use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime, pem::PemObject},
};

use super::database_url::TlsSettings;
use crate::tls::provider;

pub(super) fn config(settings: &TlsSettings) -> io::Result<ClientConfig> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(match &settings.roots {
        Some(path) => read("sslrootcert", path)?,
        // A database without TLS needs no certificates, so their lack is no error here.
        None => rustls_native_certs::load_native_certs().certs,
    });
    let builder = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(io::Error::other)?;
    let builder = match settings.checks_name {
        true => builder.with_root_certificates(roots),
        false => {
            let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider()).build();
            let verifier = AnyName(verifier.map_err(|error| io::Error::other(format!("sslrootcert: {error}")))?);
            builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier))
        }
    };
    let mut config = match &settings.identity {
        Some([certificate, key]) => builder
            .with_client_auth_cert(
                read("sslcert", certificate)?,
                read::<PrivateKeyDer<'_>>("sslkey", key)?.remove(0),
            )
            .map_err(|error| io::Error::other(format!("cannot use sslcert and sslkey: {error}")))?,
        None => builder.with_no_client_auth(),
    };
    // With `sslnegotiation=direct`, the server requires it.
    config.alpn_protocols = vec![b"postgresql".into()];
    config.enable_sni = settings.sends_name;
    Ok(config)
}

/// Returns the objects of one type in a PEM file: at least one.
fn read<T: PemObject>(option: &str, path: &Path) -> io::Result<Vec<T>> {
    let objects = T::pem_file_iter(path).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let reason = match objects {
        Ok(objects) if !objects.is_empty() => return Ok(objects),
        Ok(_) => "it has nothing of that kind in the PEM format".into(),
        Err(error) => error.to_string(),
    };
    Err(io::Error::other(format!(
        "cannot read {option} {}: {reason}",
        path.display()
    )))
}

/// libpq's `verify-ca`: it takes each certificate of the authority, whichever hosts that names.
#[derive(Debug)]
struct AnyName(Arc<WebPkiServerVerifier>);

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        use CertificateError::{NotValidForName, NotValidForNameContext};
        // The verifier checks the name last. The table of URLs has a certificate of a stranger.
        match self.0.verify_server_cert(certificate, chain, name, ocsp, now) {
            Err(Error::InvalidCertificate(NotValidForName | NotValidForNameContext { .. })) => {
                Ok(ServerCertVerified::assertion())
            }
            verdict => verdict,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.0.verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_verify_schemes()
    }
}
