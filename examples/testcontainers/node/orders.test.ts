// One container serves all tests, and each test begins with a reset.
import assert from "node:assert/strict";
import { after, beforeEach, test } from "node:test";
import { DisabledException, KMS } from "@aws-sdk/client-kms";
import { KeysteadContainer } from "keystead-testcontainers";

const keystead = await new KeysteadContainer().withSeed("seed.toml").start();
const kms = new KMS(keystead.getClientConfig());

beforeEach(() => keystead.reset());
after(() => keystead.stop());

function encrypt() {
  return kms.encrypt({ KeyId: "alias/orders", Plaintext: Buffer.from("order 17") });
}

test("a reset keeps only the seed", async () => {
  const { CiphertextBlob } = await encrypt();
  await kms.createKey();
  await keystead.reset();
  assert.equal((await kms.listKeys()).Keys?.length, 1);
  const { Plaintext } = await kms.decrypt({ CiphertextBlob });
  assert.equal(new TextDecoder().decode(Plaintext), "order 17");
});

test("the client retries throttled calls", async () => {
  await keystead.addFault({ operation: "Decrypt", error: "ThrottlingException", times: 1 });
  const { CiphertextBlob } = await encrypt();
  await kms.decrypt({ CiphertextBlob });
  const errors = (await keystead.getCalls("Decrypt")).map((call) => call.errorCode);
  assert.deepEqual(errors, ["ThrottlingException", undefined]);
});

test("a fault stays until it is cleared", async () => {
  await keystead.addFault({ operation: "Encrypt", error: "DisabledException" });
  await assert.rejects(encrypt(), DisabledException);
  await keystead.clearFaults();
  await keystead.clearCalls();
  await encrypt();
  const operations = (await keystead.getCalls()).map((call) => call.eventName);
  assert.deepEqual(operations, ["Encrypt"]);
});
