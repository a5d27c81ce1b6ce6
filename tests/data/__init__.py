"""What the releases have stored, and the program that freezes it."""
