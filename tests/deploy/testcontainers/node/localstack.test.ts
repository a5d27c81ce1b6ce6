// A test suite for LocalStack. Only the image's name refers to Keystead.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { KMS } from "@aws-sdk/client-kms";
import { LocalstackContainer } from "@testcontainers/localstack";

const stack = await new LocalstackContainer("keystead-localstack:latest").start();
const kms = new KMS({
  endpoint: stack.getConnectionUri(),
  region: "eu-central-1",
  credentials: { accessKeyId: "foo", secretAccessKey: "bar" },
});

after(() => stack.stop());

test("encrypt and decrypt", async () => {
  const KeyId = (await kms.createKey()).KeyMetadata!.Arn!;
  assert.match(KeyId, /:eu-central-1:000000000000:/);
  const { CiphertextBlob } = await kms.encrypt({ KeyId, Plaintext: Buffer.from("hello") });
  assert.equal(Buffer.from((await kms.decrypt({ CiphertextBlob })).Plaintext!).toString(), "hello");
});

test("a disabled key is refused", async () => {
  const KeyId = (await kms.createKey()).KeyMetadata!.KeyId!;
  await kms.disableKey({ KeyId });
  await assert.rejects(kms.generateDataKey({ KeyId, NumberOfBytes: 32 }), { name: "DisabledException" });
});
