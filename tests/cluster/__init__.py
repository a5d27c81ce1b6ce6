"""What three nodes refuse and survive."""
