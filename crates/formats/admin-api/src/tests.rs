use std::fmt::Debug;
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::task::{Context, Poll};

use futures::FutureExt;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt, ReadBuf};
use tokio::sync::oneshot::error::TryRecvError;

use crate::first_byte::FirstByteNotifier;
use crate::proto;
use crate::proto::add_seal_request::Kind;

const SECRET: &str = "open sesame";

/// Builds a message that has a value in one field.
macro_rules! message {
    ($name:ident.$field:ident = $value:expr) => {
        &proto::$name { $field: $value, ..Default::default() }
    };
}

#[test]
fn debug_shows_no_secret_of_a_message() {
    let secret = || SECRET.to_owned();
    let messages: [&dyn Debug; _] = [
        message!(CreateAccountResponse.secret_access_key = secret()),
        message!(IssueNodeCertificateResponse.key = secret().into()),
        &proto::CreateJoinTokenResponse { token: secret() },
        message!(ServiceKey.secret_access_key = secret()),
        message!(RootAccessKey.secret_access_key = secret()),
        &proto::UnsealRequest { secret: Some(secret()) },
        message!(AddSealRequest.kind = Some(Kind::Passphrase(secret()))),
        &Kind::Passphrase(secret()),
        message!(AddSealResponse.shares = vec![secret()]),
        message!(ConfirmSealRequest.shares = vec![secret()]),
        message!(RemoveSealsRequest.secrets = vec![secret()]),
        message!(PrepareRootRequest.passphrase = Some(secret())),
        message!(PrepareRootResponse.shares = vec![secret()]),
        message!(BreakGlassRequest.secrets = vec![secret()]),
        message!(BreakGlassResponse.secret_access_key = secret()),
        message!(ApproveRequest.share = secret()),
        message!(CollectShareRequest.received = Some(secret())),
        message!(CollectShareResponse.share = secret()),
    ];
    let as_bytes = format!("{:?}", SECRET.as_bytes());
    for message in messages {
        let shown = format!("{message:?}");
        assert!(!shown.contains(SECRET) && !shown.contains(&as_bytes), "{shown}");
    }
}

#[tokio::test]
async fn the_first_byte_is_reported_once_it_has_arrived() {
    let (client, mut node) = tokio::io::duplex(8);
    let (mut stream, mut first_read) = FirstByteNotifier::new(client);
    stream.write_u8(1).await.unwrap();
    assert_eq!(node.read_u8().await.unwrap(), 1);
    assert!(stream.read_u8().now_or_never().is_none());
    assert_eq!(first_read.try_recv().unwrap_err(), TryRecvError::Empty);

    node.write_u8(2).await.unwrap();

    assert_eq!(stream.read_u8().await.unwrap(), 2);
    first_read.try_recv().unwrap().unwrap();
}

#[tokio::test]
async fn a_stream_that_ends_without_data_is_reported_as_an_error() {
    let (mut stream, mut first_read) = FirstByteNotifier::new(tokio::io::empty());
    assert_eq!(stream.read(&mut [0]).await.unwrap(), 0);
    assert_eq!(first_read.try_recv().unwrap().unwrap_err().kind(), ErrorKind::UnexpectedEof);
}

struct ResetStream;

impl AsyncRead for ResetStream {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        _: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(Err(io::Error::new(ErrorKind::ConnectionReset, "alert")))
    }
}

#[tokio::test]
async fn the_error_of_the_first_read_reaches_the_reader_and_the_receiver() {
    let (mut stream, mut first_read) = FirstByteNotifier::new(ResetStream);
    let of_reader = stream.read_u8().await.unwrap_err();
    for error in [of_reader, first_read.try_recv().unwrap().unwrap_err()] {
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
        assert_eq!(error.to_string(), "alert");
    }
}
