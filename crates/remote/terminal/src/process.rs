//! Protects the secrets in the memory of a command.

/// Hardens the process to protect the secrets in its memory. Failures are only logged.
pub fn harden_process() {
    // A second attempt would fail, because a hardened process cannot write its own files in /proc.
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        for failure in keystead_crypto::memory::harden_process() {
            tracing::warn!(%failure, "this process could not be hardened");
        }
    });
}
