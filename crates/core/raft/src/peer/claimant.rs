//! Lets a member find out whether a node with a damaged database is the one at a given address.
//!
//! That node sends a random id with its claim, and writes the same id to each caller of its port
//! for members. The id is no secret: the claim proves the join secret, and the id only tells a
//! machine from its copy. For every other caller, the port looks like that of a member that is down.

use std::net::SocketAddr;
use std::time::Duration;

use keystead_crypto::{CryptoError, random};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

/// This must end well within the timeout of the claimant's request.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// The random id of a process that has found its database damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClaimantId(pub(super) [u8; 16]);

impl ClaimantId {
    pub fn generate() -> Result<Self, CryptoError> {
        random::bytes().map(Self)
    }

    /// Shows this id at the node's port for members, for ever.
    pub async fn show_at(self, address: SocketAddr) -> std::convert::Infallible {
        loop {
            // The listener of the failed start may still hold the port for a moment.
            if let Ok(listener) = TcpListener::bind(address).await {
                while let Ok((mut stream, _)) = listener.accept().await {
                    // The id fits into the buffer of a new socket, so no caller can make this wait.
                    let _ = stream.write_all(&self.0).await;
                }
            }
            sleep(RETRY_DELAY).await;
        }
    }

    /// Whether this id is shown at `address`.
    pub async fn answers_at(self, address: &str) -> bool {
        let reading = async {
            let mut shown = [0; 16];
            TcpStream::connect(address).await.ok()?.read_exact(&mut shown).await.ok()?;
            Some(shown)
        };
        timeout(ANSWER_TIMEOUT, reading).await.ok().flatten() == Some(self.0)
    }
}
