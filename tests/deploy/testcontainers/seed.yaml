Keys:
  Symmetric:
    Aes:
      - Metadata:
          KeyId: 99999999-2222-4333-8444-555555555555
        BackingKeys:
          - 000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f
Aliases:
  - AliasName: alias/yaml
    TargetKeyId: 99999999-2222-4333-8444-555555555555
