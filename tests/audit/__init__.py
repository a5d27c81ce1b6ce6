"""The audit trail: its records, files, searches, proofs and delivery."""
