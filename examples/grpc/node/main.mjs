// Encrypts each line of standard input, decrypts it again, and prints it.
import { createHmac } from "node:crypto";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import loader from "@grpc/proto-loader";

const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_CA_BUNDLE } = process.env;
const { KEYSTEAD_PROTOS, KEYSTEAD_TARGET } = process.env;

/** Returns a token that proves the access key for the next five minutes. */
function timedToken() {
  const now = Math.floor(Date.now() / 1000);
  const message = `keystead timed token\n${AWS_REGION}\n${now}`;
  const proof = createHmac("sha256", AWS_SECRET_ACCESS_KEY).update(message).digest("hex");
  return `kt.${AWS_ACCESS_KEY_ID}.${now}.${proof}`;
}

const protos = loader.loadSync("keystead/kms/v1/service.proto", {
  includeDirs: [KEYSTEAD_PROTOS],
  keepCase: true,
});
const { KeyManagementService } = grpc.loadPackageDefinition(protos).keystead.kms.v1;

const tokens = grpc.credentials.createFromMetadataGenerator((_, done) => {
  const metadata = new grpc.Metadata();
  metadata.set("authorization", `Bearer ${timedToken()}`);
  done(null, metadata);
});
const tls = grpc.credentials.createSsl(readFileSync(AWS_CA_BUNDLE));
const credentials = grpc.credentials.combineChannelCredentials(tls, tokens);
const kms = new KeyManagementService(KEYSTEAD_TARGET, credentials, {
  "grpc.service_config": readFileSync("service-config.json", "utf8"),
  // Pings find a node that hangs, so that its calls move to another one.
  "grpc.keepalive_time_ms": 10_000,
  "grpc.keepalive_timeout_ms": 5_000,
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
