"""Makes the packages of one program: see scripts/package."""
