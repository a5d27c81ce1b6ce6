"""Makes the packages of the program and of the PKCS#11 module: see scripts/package."""
