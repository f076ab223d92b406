//! Certificates for `rotate-certificate`.

use std::time::Duration;

use openssl::{
    asn1::Asn1Time,
    bn::{BigNum, MsbOption},
    ec::{EcGroup, EcKey},
    error::ErrorStack,
    hash::MessageDigest,
    nid::Nid,
    pkey::PKey,
    x509::{
        X509, X509Name,
        extension::{ExtendedKeyUsage, KeyUsage, SubjectAlternativeName},
    },
};

const NAME: &str = "harness";
/// A certificate is valid from this long ago, so that nodes whose clocks are behind accept it.
const BACKDATED_S: i64 = 24 * 3600;
const FINGERPRINT_BYTES: usize = 8;

/// A self-signed certificate and its key, in PEM.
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
        let group = EcGroup::from_curve_name(Nid::SECP384R1)?;
        let key = PKey::from_ec_key(EcKey::generate(&group)?)?;
        let mut name = X509Name::builder()?;
        name.append_entry_by_nid(Nid::COMMONNAME, NAME)?;
        let (name, mut serial) = (name.build(), BigNum::new()?);
        serial.rand(64, MsbOption::MAYBE_ZERO, false)?;
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default();
        let at =
            |time: Duration, before_s| Asn1Time::from_unix(time.as_secs().cast_signed() - before_s);
        let mut builder = X509::builder()?;
        builder.set_version(2)?;
        builder.set_serial_number(&*serial.to_asn1_integer()?)?;
        builder.set_subject_name(&name)?;
        builder.set_issuer_name(&name)?;
        builder.set_pubkey(&key)?;
        builder.set_not_before(&*at(now, BACKDATED_S)?)?;
        builder.set_not_after(&*at(now.saturating_add(valid_for), 0)?)?;
        let names = SubjectAlternativeName::new()
            .dns(NAME)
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
        builder.sign(&key, MessageDigest::sha384())?;
        let certificate = builder.build();
        let text = |pem: Vec<u8>| String::from_utf8_lossy(&pem).into_owned();
        Ok(Self {
            fingerprint: fingerprint(&certificate)?,
            certificate: text(certificate.to_pem()?),
            key: text(key.ec_key()?.private_key_to_pem()?),
        })
    }
}
