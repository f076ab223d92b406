//! Certificates for `rotate-certificate`, `--cluster-ca` and `--fast-keys`.

use std::time::Duration;

use openssl::{
    asn1::Asn1Time,
    bn::{BigNum, MsbOption},
    ec::{EcGroup, EcKey},
    error::ErrorStack,
    hash::MessageDigest,
    nid::Nid,
    pkey::{PKey, Private},
    x509::{
        X509, X509Builder, X509Name,
        extension::{BasicConstraints, ExtendedKeyUsage, KeyUsage, SubjectAlternativeName},
    },
};

const NAME: &str = "harness";
const AUTHORITY: &str = "harness CA";
/// No run lasts this long.
const ISSUED_FOR: Duration = Duration::from_secs(365 * 24 * 3600);
/// A certificate is valid from this long ago, so that nodes whose clocks are behind accept it.
const BACKDATED_S: i64 = 24 * 3600;
const PRODUCTS_CURVE: Nid = Nid::SECP384R1;
/// Go and OpenSSL have assembly for P-256.
const FAST_CURVE: Nid = Nid::X9_62_PRIME256V1;
const FINGERPRINT_BYTES: usize = 8;

/// A certificate and its key, in PEM. [`Self::new`] makes a self-signed one.
pub struct KeyPair {
    pub certificate: String,
    pub key: String,
    pub fingerprint: String,
}

/// The first 16 hexadecimal digits of its SHA-256.
pub(super) fn fingerprint(certificate: &X509) -> Result<String, ErrorStack> {
    let digest = certificate.digest(MessageDigest::sha256())?;
    let bytes = digest.iter().take(FINGERPRINT_BYTES);
    Ok(bytes.map(|byte| format!("{byte:02x}")).collect())
}

impl KeyPair {
    pub fn new(valid_for: Duration) -> Result<Self, ErrorStack> {
        Self::self_signed(PRODUCTS_CURVE, NAME, valid_for)
    }

    /// A pair for this host, whose handshakes take a fraction of the usual processor time.
    pub(super) fn fast(host: &str) -> Result<Self, ErrorStack> {
        Self::self_signed(FAST_CURVE, host, ISSUED_FOR)
    }

    fn self_signed(curve: Nid, host: &str, valid_for: Duration) -> Result<Self, ErrorStack> {
        let key = new_key(curve)?;
        let mut builder = unsigned_for_cluster(&key, host, host, valid_for)?;
        builder.sign(&key, MessageDigest::sha384())?;
        Self::of(&builder.build(), &key)
    }

    fn of(certificate: &X509, key: &PKey<Private>) -> Result<Self, ErrorStack> {
        Ok(Self {
            fingerprint: fingerprint(certificate)?,
            certificate: text(&certificate.to_pem()?),
            key: text(&key.ec_key()?.private_key_to_pem()?),
        })
    }
}

/// A certificate that a CA has signed, and its key.
pub(super) struct IssuedKeyPair {
    pub pair: KeyPair,
    /// The certificate of the CA, in PEM.
    pub authority: String,
}

impl IssuedKeyPair {
    /// The CA is a new one, and its key is dropped.
    pub fn new() -> Result<Self, ErrorStack> {
        let authority_key = new_key(PRODUCTS_CURVE)?;
        let mut authority = unsigned(&authority_key, AUTHORITY, AUTHORITY, ISSUED_FOR)?;
        authority.append_extension(BasicConstraints::new().critical().ca().build()?)?;
        authority.append_extension(KeyUsage::new().key_cert_sign().build()?)?;
        authority.sign(&authority_key, MessageDigest::sha384())?;

        let key = new_key(PRODUCTS_CURVE)?;
        let mut builder = unsigned_for_cluster(&key, NAME, AUTHORITY, ISSUED_FOR)?;
        builder.sign(&authority_key, MessageDigest::sha384())?;
        Ok(Self {
            pair: KeyPair::of(&builder.build(), &key)?,
            authority: text(&authority.build().to_pem()?),
        })
    }
}

fn new_key(curve: Nid) -> Result<PKey<Private>, ErrorStack> {
    let group = EcGroup::from_curve_name(curve)?;
    PKey::from_ec_key(EcKey::generate(&group)?)
}

fn text(pem: &[u8]) -> String {
    String::from_utf8_lossy(pem).into_owned()
}

fn common_name(text: &str) -> Result<X509Name, ErrorStack> {
    let mut name = X509Name::builder()?;
    name.append_entry_by_nid(Nid::COMMONNAME, text)?;
    Ok(name.build())
}

/// The caller adds the extensions, and signs it.
fn unsigned(
    key: &PKey<Private>,
    subject: &str,
    issuer: &str,
    valid_for: Duration,
) -> Result<X509Builder, ErrorStack> {
    let mut serial = BigNum::new()?;
    serial.rand(64, MsbOption::MAYBE_ZERO, false)?;
    let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
    let at =
        |time: Duration, before_s| Asn1Time::from_unix(time.as_secs().cast_signed() - before_s);
    let mut builder = X509::builder()?;
    builder.set_version(2)?;
    builder.set_serial_number(&*serial.to_asn1_integer()?)?;
    builder.set_subject_name(&*common_name(subject)?)?;
    builder.set_issuer_name(&*common_name(issuer)?)?;
    builder.set_pubkey(key)?;
    builder.set_not_before(&*at(now, BACKDATED_S)?)?;
    builder.set_not_after(&*at(now.saturating_add(valid_for), 0)?)?;
    Ok(builder)
}

/// A certificate that the members can present both as servers and as clients.
fn unsigned_for_cluster(
    key: &PKey<Private>,
    host: &str,
    issuer: &str,
    valid_for: Duration,
) -> Result<X509Builder, ErrorStack> {
    let mut builder = unsigned(key, host, issuer, valid_for)?;
    let names = SubjectAlternativeName::new()
        .dns(host)
        .build(&builder.x509v3_context(None, None))?;
    builder.append_extension(names)?;
    builder.append_extension(
        KeyUsage::new()
            .digital_signature()
            .key_encipherment()
            .build()?,
    )?;
    builder.append_extension(
        ExtendedKeyUsage::new()
            .server_auth()
            .client_auth()
            .build()?,
    )?;
    Ok(builder)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_issued_certificate_is_signed_by_its_authority_alone() {
        let issued = IssuedKeyPair::new().unwrap();
        let [own, authority] = [&issued.pair.certificate, &issued.authority]
            .map(|pem| X509::from_pem(pem.as_bytes()).unwrap());
        let is_signed_by = |signer: &X509| own.verify(&signer.public_key().unwrap()).unwrap();
        assert!(is_signed_by(&authority) && !is_signed_by(&own));
    }
}
