// Encrypts each line of standard input, decrypts it again, and prints it.
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";

/** Returns a variable without the line end that a value from a file often has. */
const variable = (name) => process.env[name]?.trim();

/** Returns a token that proves the access key for the next five minutes. */
function timedToken() {
  const now = Math.floor(Date.now() / 1000);
  const message = `keystead timed token\n${variable("AWS_REGION")}\n${now}`;
  const secret = variable("AWS_SECRET_ACCESS_KEY");
  const proof = createHmac("sha256", secret).update(message).digest("hex");
  return `kt.${variable("AWS_ACCESS_KEY_ID")}.${now}.${proof}`;
}

const protos = loader.loadSync("keystead/kms/v1/service.proto", {
  includeDirs: [variable("KEYSTEAD_PROTOS")],
  keepCase: true,
});
const { KeyManagementService } = grpc.loadPackageDefinition(protos).keystead.kms.v1;

const tokens = grpc.credentials.createFromMetadataGenerator((_, done) => {
  const metadata = new grpc.Metadata();
  metadata.set("authorization", `Bearer ${timedToken()}`);
  done(null, metadata);
});
const tls = grpc.credentials.createSsl(readFileSync(variable("AWS_CA_BUNDLE")));
const credentials = grpc.credentials.combineChannelCredentials(tls, tokens);
const kms = new KeyManagementService(variable("KEYSTEAD_TARGET"), credentials, {
  "grpc.service_config": readFileSync("service-config.json", "utf8"),
  // Pings find a node that hangs, so that its calls move to another one.
  "grpc.keepalive_time_ms": 10_000,
  "grpc.keepalive_timeout_ms": 5_000,
  // By default, a node that returns may stay unused for two minutes.
  "grpc.max_reconnect_backoff_ms": 2_000,
});
const call = (method, request) => promisify(kms[method]).call(kms, request);

const encryption_context = { purpose: "example" };
for await (const line of createInterface({ input: process.stdin })) {
  const plaintext = Buffer.from(line);
  const encrypted = await call("Encrypt", { key_id: "alias/first", plaintext, encryption_context });
  const { ciphertext_blob } = encrypted;
  const decrypted = await call("Decrypt", { ciphertext_blob, encryption_context });
  console.log(decrypted.plaintext.toString());
}
kms.close();
