// What the example does not show. This file runs in a copy of the example project.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, test } from "node:test";
import { KMS } from "@aws-sdk/client-kms";
import { LocalstackContainer } from "@testcontainers/localstack";
import { KeysteadContainer } from "keystead-testcontainers";

const seed = process.env.PRIVATE_SEED!;
const keystead = await new KeysteadContainer().withRegion("eu-west-2").withSeed(seed).start();
const kms = new KMS(keystead.getClientConfig());

after(() => keystead.stop());

test("a private YAML seed in another Region", async () => {
  const { KeyMetadata } = await kms.describeKey({ KeyId: "alias/yaml" });
  assert.match(KeyMetadata!.Arn!, /:eu-west-2:/);
});

test("a delay", async () => {
  await keystead.addFault({ operation: "*", delayMs: 500, times: 1 });
  const start = performance.now();
  await kms.listKeys();
  assert.ok(performance.now() - start >= 500);
});

test("a refusal has the reason", async () => {
  await assert.rejects(keystead.addFault({ operation: "Decrypt" }), /400: .*delay_ms/);
});

test("a failed start has the reason", async () => {
  writeFileSync("bad.toml", "misspelt = 1");
  await assert.rejects(new KeysteadContainer().withSeed("bad.toml").start(), /misspelt/);
});

test("the LocalStack module with an entry point", async (context) => {
  const stack = await new LocalstackContainer("keystead:latest")
    .withEntrypoint(["docker-entrypoint.sh"])
    .start();
  context.after(() => stack.stop());
  const credentials = { accessKeyId: "test", secretAccessKey: "test" };
  const client = new KMS({ endpoint: stack.getConnectionUri(), region: "us-east-1", credentials });
  assert.match((await client.createKey()).KeyMetadata!.Arn!, /:us-east-1:000000000000:/);
});
