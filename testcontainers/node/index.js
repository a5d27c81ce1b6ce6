// index.d.ts documents these classes.
"use strict";

const { readFileSync } = require("node:fs");
const { basename } = require("node:path");
const {
  AbstractStartedContainer,
  GenericContainer,
  Wait,
  getContainerRuntimeClient,
} = require("testcontainers");

const PORT = 9470;
const TIMEOUT_MS = 60_000;

class KeysteadContainer extends GenericContainer {
  #region = "us-east-1";
  #seedArguments = [];
  #output;

  constructor(image = "keystead:latest") {
    super(image);
    this.withExposedPorts(PORT).withWaitStrategy(Wait.forLogMessage("# Ready."));
  }

  withRegion(region) {
    this.#region = region;
    return this;
  }

  withSeed(file) {
    const target = `/etc/keystead/${basename(file)}`;
    this.#seedArguments = ["--seed", target];
    // The node's user does not own the copy.
    return this.withCopyContentToContainer([{ content: readFileSync(file), target, mode: 0o644 }]);
  }

  async start() {
    const command = ["dev", "--ephemeral", "--allow-remote", "--listen", `0.0.0.0:${PORT}`];
    this.withCommand([...command, "--region", this.#region, ...this.#seedArguments]);
    try {
      return new StartedKeysteadContainer(await super.start(), this.#region);
    } catch (cause) {
      const printed = this.#output?.read();
      throw printed ? new Error(`Keystead did not start: ${printed}`, { cause }) : cause;
    } finally {
      this.#output?.destroy();
    }
  }

  // Testcontainers' errors do not say why a container has exited, so this keeps its output.
  async containerCreated(id) {
    const { container } = await getContainerRuntimeClient();
    this.#output = await container.attach(container.getById(id));
  }
}

class StartedKeysteadContainer extends AbstractStartedContainer {
  #region;

  constructor(started, region) {
    super(started);
    this.#region = region;
  }

  getEndpoint() {
    return `http://${this.getHost()}:${this.getMappedPort(PORT)}`;
  }

  getRegion() {
    return this.#region;
  }

  getCredentials() {
    return { accessKeyId: "test", secretAccessKey: "test" };
  }

  getClientConfig() {
    return {
      endpoint: this.getEndpoint(),
      region: this.getRegion(),
      credentials: this.getCredentials(),
    };
  }

  async reset() {
    await this.#request("POST", "reset");
  }

  async getCalls(operation) {
    const query = operation === undefined ? "" : `?${new URLSearchParams({ operation })}`;
    return JSON.parse(await this.#request("GET", `calls${query}`)).calls;
  }

  async clearCalls() {
    await this.#request("DELETE", "calls");
  }

  async addFault({ delayMs, ...fault }) {
    await this.#request("POST", "faults", JSON.stringify({ delay_ms: delayMs, ...fault }));
  }

  async clearFaults() {
    await this.#request("DELETE", "faults");
  }

  async #request(method, route, body) {
    const path = `/_keystead/${route}`;
    const headers = { "Content-Type": "application/json" };
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const response = await fetch(this.getEndpoint() + path, { method, headers, body, signal });
    const text = await response.text();
    if (!response.ok) {
      throw new Error(`${method} ${path} failed with status ${response.status}: ${text}`);
    }
    return text;
  }
}

module.exports = { KeysteadContainer, StartedKeysteadContainer };
