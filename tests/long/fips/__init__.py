"""The FIPS build."""
